import type { Command } from 'commander'
import { describe, expect, it } from 'vitest'
import { FakeIo } from '../../test/support/fakes/fake-cli-io.ts'
import { CommandRunner } from './common/command-runner.ts'
import { buildProgram, runCli } from './program.ts'

function commands(command: Command, path: string[] = []): [path: string, command: Command][] {
  return command.commands.flatMap((child) => {
    const childPath = [...path, child.name()]
    return [[childPath.join(' '), child] as [string, Command], ...commands(child, childPath)]
  })
}

const allCommands = commands(buildProgram(new CommandRunner(new FakeIo()))).filter(
  ([path]) => path !== 'help',
)

describe('help text for the generated CLI reference', () => {
  it.each(allCommands)('describes %s and each of its options', (_path, command) => {
    expect(command.description()).not.toBe('')
    expect(command.options.filter(({ description }) => description === '')).toEqual([])
  })

  it.each(allCommands.filter(([, command]) => command.commands.length === 0))(
    'has an example of %s',
    async (path) => {
      const io = new FakeIo()
      await runCli([...path.split(' '), '--help'], io)
      expect(io.outText).toMatch(new RegExp(`^Examples?:\\n  \\$ .*millrace ${path}`, 'm'))
    },
  )
})
