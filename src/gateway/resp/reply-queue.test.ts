import { describe, expect, it } from 'vitest'
import { ReplyQueue } from './reply-queue.ts'

describe('ReplyQueue', () => {
  it('keeps command order, and releases the replies of a partly completed group', () => {
    const queue = new ReplyQueue()
    const first = queue.reserve(false, 0)
    const second = queue.reserve(true, 0)
    const third = queue.reserve(true, 0)
    queue.add('d')
    const fifth = queue.reserve(true, 0)
    queue.complete(second, 'b')
    expect(queue).toMatchObject({ output: '', blockedBytes: 2, count: 5, awaitsSession: false })
    queue.complete(first, 'a')
    expect(queue).toMatchObject({ output: 'ab', blockedBytes: 1, awaitsSession: true })
    queue.complete(third, 'c')
    queue.complete(fifth, 'e')
    queue.add('f')
    expect(queue).toMatchObject({ output: 'abcdef', blockedBytes: 0, count: 0, awaitsSession: false })
  })

  it('groups up to 16 commands of the session, and sums their memory', () => {
    const queue = new ReplyQueue()
    const groups = new Set(Array.from({ length: 17 }, () => queue.reserve(true, 10)))
    expect([...groups].map(({ bytes }) => bytes)).toEqual([160, 10])
  })

  it('does not extend a completed group, whose memory would be released twice', () => {
    const queue = new ReplyQueue()
    queue.reserve(false, 0)
    const completed = queue.reserve(true, 10)
    queue.complete(completed, 'a')
    expect(queue.reserve(true, 10)).not.toBe(completed)
  })
})
