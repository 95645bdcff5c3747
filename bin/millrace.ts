#!/usr/bin/env node
import { PLATFORM_ERROR } from '../src/base/platform.ts'
import { CommandRunner } from '../src/cli/common/command-runner.ts'
import { exitOnOutputError, processIo } from '../src/cli/common/io/io.ts'
import { createRootCommand, runProgram } from '../src/cli/root-command.ts'
import { addStartCommand } from '../src/cli/start/start-command.ts'

/** Runs the CLI. A broker does not load the other commands, which would stay in its memory (ADR 55). */
async function run(args: readonly string[]): Promise<number> {
  if (PLATFORM_ERROR !== null) {
    process.stderr.write(`error: ${PLATFORM_ERROR}\n`)
    return 1
  }
  if (args[0] !== 'start') return (await import('../src/cli/program.ts')).runCli(args, processIo())
  const runner = new CommandRunner(processIo())
  const program = createRootCommand(runner)
  addStartCommand(program)
  return runProgram(program, runner, args)
}

exitOnOutputError()
const exitCode = await run(process.argv.slice(2))
// Exit explicitly, because an open stdin would keep the process alive. Flush first, so that a write error is
// reported.
process.stdout.write('', () => setImmediate(() => process.exit(exitCode)))
