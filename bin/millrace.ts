#!/usr/bin/env node
import { exitOnOutputError, processIo } from '../src/cli/common/io/io.ts'
import { runCli } from '../src/cli/program.ts'

exitOnOutputError()
const exitCode = await runCli(process.argv.slice(2), processIo())
// Exit explicitly, because an open stdin would keep the process alive. Flush first, so that a write error is
// reported.
process.stdout.write('', () => setImmediate(() => process.exit(exitCode)))
