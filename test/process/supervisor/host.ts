import { onTestFinished } from 'vitest'
import type { SnakeCased } from '../../../src/cli/common/io/json-output.ts'
import type { ProcessStatus } from '../../../src/cli/start/supervisor/protocol.ts'
import { Child } from '../../support/runtime/child-process.ts'
import { builtFile } from '../../support/runtime/package-root.ts'

export const LAUNCHER = builtFile('bin/millrace.cjs')
const READY_MS = 120_000
const ANY_PORTS = ['--listen', '--http', '--peer'].flatMap((flag) => [flag, '127.0.0.1:0'])

/** The line that `millrace start --json --processes N` prints when it is ready. */
interface ReadyLine {
  readonly port: number
  readonly http: { readonly port: number }
  readonly resp: { readonly port: number }
  readonly processes: readonly SnakeCased<ProcessStatus>[]
}

/** Runs `millrace start --json` until the end of the test. */
export function spawnHost(args: readonly string[]): Child {
  const child = new Child(process.execPath, [LAUNCHER, 'start', '--json', ...args])
  onTestFinished(async () => void (await child.kill('SIGKILL')))
  return child
}

/** Runs a host on free ports. */
export function spawnLocalHost(directory: string, count: number, ...args: readonly string[]): Child {
  const settings = ['--data', directory, '--processes', String(count), '--set', 'resp.listener=127.0.0.1:0']
  return spawnHost([...ANY_PORTS, ...settings, ...args])
}

export async function readyHost(child: Child): Promise<ReadyLine & { readonly child: Child }> {
  return { child, ...(JSON.parse(await child.nextLine(READY_MS)) as ReadyLine) }
}
