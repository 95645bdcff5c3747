import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { MemoryBroker } from '../brokers/memory-broker.ts'

/** Runs a command that the console has shown in a real shell. Rejects if it fails. */
export async function runShownCommand({ port, httpUrl }: MemoryBroker, command: string): Promise<void> {
  const PATH = `${process.cwd()}:${process.env['PATH']}`
  const env = { PATH, MILLRACE_BOOTSTRAP: `127.0.0.1:${port}`, MILLRACE_HTTP: httpUrl }
  await promisify(execFile)('sh', ['-ec', command], { env })
}
