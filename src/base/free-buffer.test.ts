import { expect, test } from 'vitest'
import { freeBuffer } from './free-buffer.ts'

test('frees a buffer that owns its memory, and leaves a slice unchanged', () => {
  const whole = Buffer.alloc(65_536, 1)
  freeBuffer(whole.subarray(1))
  expect(whole[100]).toBe(1)
  freeBuffer(whole)
  expect(whole.length).toBe(0)
})
