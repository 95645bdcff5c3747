import { expect, it } from 'vitest'
import { ManualEnvironment } from '../base/environment.ts'
import { MachineTimers } from './machine-timers.ts'
import { END_OF_ITERATION } from './state-machine.ts'

it('runs the steps of long requests round-robin by queue, for a few milliseconds per event loop iteration', () => {
  const turns: string[][] = []
  let pending: (() => void)[] = []
  let nowMs = 0
  const environment = Object.assign(new ManualEnvironment(), {
    monotonicMs: () => nowMs,
    defer: (callback: () => void) => void pending.push(callback),
  })
  const timers = new MachineTimers<string>(environment, (key) => {
    nowMs++
    turns.at(-1)!.push(key)
  })
  for (const key of ['a1', 'a2', 'a3', 'a4', 'a5', 'b1'])
    timers.set({ key, delayMs: END_OF_ITERATION, command: '', queue: key[0]! })
  while (pending.length > 0) {
    const callbacks = pending
    pending = []
    turns.push([])
    for (const callback of callbacks) callback()
  }
  expect(turns.filter((keys) => keys.length > 0)).toEqual([
    ['a1', 'a2'],
    ['a3', 'b1'],
    ['a4', 'a5'],
  ])
})
