import { execFileSync } from 'node:child_process'
import { expect } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { CommandRunner } from '../../../src/cli/common/command-runner.ts'
import { buildProgram } from '../../../src/cli/program.ts'
import { runProgram } from '../../../src/cli/root-command.ts'
import { FakeIo } from '../fakes/fake-cli-io.ts'

/** A shell function that prints the number of its arguments and then the arguments, each ended by NUL. */
const PRINT_ARGUMENTS = `millrace() { printf '%s\\0' "$#" "$@"; }`

class DryRunner extends CommandRunner {
  hasReachedAction = false

  override async run(): Promise<void> {
    this.hasReachedAction = true
  }
}

/** Expects a shell script to call `millrace`, and the CLI's parser to accept each call. Runs no command. */
export async function checkCommandSyntax(script: string): Promise<void> {
  const input = `${PRINT_ARGUMENTS}\n${script}\n`
  const words = execFileSync('sh', ['-e'], { input, encoding: 'utf8' }).split('\0').slice(0, -1)
  expect(words, `millrace commands in: ${script}`).not.toEqual([])
  while (words.length > 0) {
    const args = words.splice(0, Number(words.shift()))
    const io = new FakeIo(systemEnvironment)
    const runner = new DryRunner(io)
    const program = buildProgram(runner)
    await runProgram(program, runner, args)
    expect(program.opts(), `values read as global options in: ${script}`).toEqual({})
    expect(runner.hasReachedAction, `millrace ${args.join(' ')}: ${io.notes.join(' ')}`).toBe(true)
  }
}
