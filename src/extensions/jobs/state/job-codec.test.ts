import { expect, it } from 'vitest'
import { jobCodec } from './job-codec.ts'
import type { QueueEvent } from './queue-store.ts'

/** The codecs of three releases. The second and the third each append a field of 4 bytes to the row. */
const FIRST = jobCodec(73)
const SECOND = jobCodec(77)
const THIRD = jobCodec(81)

/** Returns an event with one row for each list of appended bytes. */
function eventOf(...appended: number[][]): QueueEvent {
  const rows = appended.flatMap((bytes, row) => [...Buffer.alloc(73, row + 1), ...bytes])
  return { kind: 'jobs', queue: 'q', rows: Buffer.from(rows) }
}

const NONE = [0, 0, 0, 0]

it('reads the rows of an older release with zeros in the appended fields', () => {
  expect(SECOND.decode(null, FIRST.encode(eventOf([], [])).value)).toEqual(eventOf(NONE, NONE))
})

it('writes the bytes of the older release while no job uses an appended field', () => {
  expect(SECOND.encode(eventOf(NONE, NONE))).toEqual(FIRST.encode(eventOf([], [])))
  const stored = THIRD.encode(eventOf([0, 7, 0, 0, ...NONE])).value
  expect(SECOND.decode(null, stored)).toMatchObject(eventOf([0, 7, 0, 0]))
})

it('keeps an appended field that any row uses', () => {
  const event = eventOf([0, 1, 0, 0], NONE, [0, 0, 9, 0], NONE)
  expect(SECOND.decode(null, SECOND.encode(event).value)).toMatchObject(event)
})

it('writes a decoded event again with the same bytes', () => {
  const stored = THIRD.encode(eventOf([0, 7, 0, 0, ...NONE]))
  expect(THIRD.encode(THIRD.decode(null, stored.value)!)).toEqual(stored)
})

it('rejects a row with a field that it does not know, instead of dropping the field', () => {
  expect(() => FIRST.decode(null, SECOND.encode(eventOf([0, 0, 0, 1])).value)).toThrow('a newer release')
})
