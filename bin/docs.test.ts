import type { Command } from 'commander'
import { describe, expect, it } from 'vitest'
import { FakeIo } from '../test/support/fake-io.ts'
import { buildProgram, run } from './program.ts'
import { Wiring } from './wiring.ts'

function commands(command: Command, path: string[] = []): [path: string, command: Command][] {
  return command.commands.flatMap((child) => {
    const own = [...path, child.name()]
    return [[own.join(' '), child] as [string, Command], ...commands(child, own)]
  })
}

const all = commands(buildProgram(new Wiring(new FakeIo()))).filter(([path]) => path !== 'help')

describe('the help that the CLI reference is generated from', () => {
  it.each(all)('describes %s and each of its options', (_path, command) => {
    expect(command.description()).not.toBe('')
    expect(command.options.filter(({ description }) => description === '')).toEqual([])
  })

  it.each(all.filter(([, command]) => command.commands.length === 0))(
    'has an example of %s',
    async (path) => {
      const io = new FakeIo()
      await run([...path.split(' '), '--help'], io)
      expect(io.outText).toMatch(new RegExp(`^Examples?:\\n  \\$ .*millrace ${path}`, 'm'))
    },
  )
})
