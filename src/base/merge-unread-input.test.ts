import { once } from 'node:events'
import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { mergeUnreadInput } from './merge-unread-input.ts'

it.each([true, false])('keeps the order and the back-pressure (ended while paused: %s)', async (isEnded) => {
  const stream = new Readable({ highWaterMark: 4, read() {} }).pause()
  mergeUnreadInput(stream)
  let text = ''
  stream.on('data', (chunk) => {
    text += chunk
    if (text.length === 4 && !isEnded) stream.push(null)
  })
  expect([...'abcd'].map((letter) => stream.push(Buffer.from(letter)))).toEqual([true, true, true, false])
  if (isEnded) stream.push(null)
  await once(stream.resume(), 'end')
  expect(text).toBe('abcd')
})
