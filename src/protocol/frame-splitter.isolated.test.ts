import { expect, it } from 'vitest'
import { liveBytes } from '../../test/support/runtime/live-bytes.ts'
import { FrameSplitter } from './frame-splitter.ts'

it('retains no buffer for each tiny TLS record of a frame that waits for memory', () => {
  const input = Buffer.alloc(100_004, 'abcdefg')
  input.writeInt32BE(100_000)
  const splitter = new FrameSplitter()
  const before = liveBytes()
  for (let position = 0; position < input.length; position += 3) {
    splitter.pushBorrowed(input.subarray(position, position + 3))
    splitter.next()
    splitter.copyBorrowed()
  }
  expect(liveBytes() - before).toBeLessThan(1_500_000)
  splitter.grant()
  const step = splitter.next()
  expect(step.kind === 'frame' && step.frame.equals(input.subarray(4))).toBe(true)
})
