import { expect, it } from 'vitest'
import { FairSemaphore } from './fair-semaphore.ts'

it('grants slots round-robin, so that one host cannot starve others', async () => {
  const queue = new FairSemaphore(1)
  const granted: string[] = []
  const acquire = (host: string, name: string) =>
    queue.acquire(host).then((isGranted) => granted.push(isGranted ? name : `no ${name}`))
  await acquire('a', 'a0')
  const pending = [
    acquire('a', 'a1'),
    acquire('a', 'a2'),
    acquire('a', 'a3'),
    acquire('b', 'b1'),
    acquire('b', 'b2'),
  ]
  for (const _ of pending) queue.release()
  await Promise.all(pending)
  expect(granted).toEqual(['a0', 'a1', 'b1', 'a2', 'b2', 'a3'])
  queue.release()
  await acquire('b', 'b3')
  expect(granted.at(-1)).toBe('b3')
})

it('rejects a host with 2,000 waiting requests, but not other hosts', async () => {
  const queue = new FairSemaphore(1)
  expect(await queue.acquire('a')).toBe(true)
  const pending = Array.from({ length: 2_000 }, () => queue.acquire('a'))
  expect(await queue.acquire('a')).toBe(false)
  const other = queue.acquire('b')
  for (let count = 0; count <= pending.length; count++) queue.release()
  expect((await Promise.all([...pending, other])).every((isGranted) => isGranted)).toBe(true)
})
