import { expect, it } from 'vitest'
import { SendWindow } from './send-window.ts'

const LARGE = 1024 * 1024
const SMALL = 1024

/** Creates a window, and a function with which a partition sends `count` messages as soon as it may. */
function createWindow() {
  const window = new SendWindow()
  const sent: string[] = []
  const send = (name: string, byteLength: number, count: number): void => {
    let leftCount = count
    const resume = (): void => {
      for (; leftCount > 0 && window.admits(byteLength, resume); leftCount--) {
        window.reserve(byteLength)
        sent.push(name)
      }
    }
    resume()
  }
  return { window, sent, send }
}

it('resumes waiting partitions in turns, and only as many as fit', () => {
  const { window, sent, send } = createWindow()
  send('a', LARGE, 6)
  send('b', LARGE, 2)
  expect(sent.splice(0)).toEqual(['a', 'a', 'a', 'a'])
  for (const name of ['a', 'b', 'a', 'b']) {
    window.release(LARGE)
    expect(sent.splice(0)).toEqual([name])
  }
})

it('admits small messages while large reads hang, up to a limit of their own', () => {
  const { window, sent, send } = createWindow()
  send('large', LARGE, 100)
  send('small', SMALL, 10_000)
  const smallCount = sent.splice(0).filter((name) => name === 'small').length
  expect(smallCount).toBeGreaterThan(1_000)
  expect(smallCount).toBeLessThan(2_048)
  window.release(LARGE)
  expect(new Set(sent)).toEqual(new Set(['small']))
})
