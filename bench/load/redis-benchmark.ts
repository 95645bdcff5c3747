import { run } from '../../test/support/runtime/child-process.ts'

const TIMEOUT_MS = 120_000

/** A load for redis-benchmark. */
interface RedisLoad {
  readonly connections: number
  /** Commands in flight on each connection. */
  readonly pipelined: number
  readonly commands: number
  /** Replaces `__rand_int__` in the command with a 12-digit random number below this one. */
  readonly keys?: number
}

/** Repeats a command with redis-benchmark. Rejects if the server returns an error. */
export async function redisBenchmark(
  port: number,
  { connections, pipelined, commands, keys = 1 }: RedisLoad,
  command: readonly string[],
): Promise<{ readonly perSecond: number; readonly p99Ms: number }> {
  const options = ['-p', port, '-c', connections, '-P', pipelined, '-n', commands, '-r', keys].map(String)
  const { stdout } = await run('redis-benchmark', [...options, '--csv', ...command], {
    timeoutMs: TIMEOUT_MS,
  })
  // Columns: name, commands per second, then mean, min, p50, p95, p99 and max latency in ms.
  const figures = [...stdout.matchAll(/,"([\d.]+)"/g)].map(([, text]) => Number(text))
  if (figures.length !== 7) throw new Error(`unexpected redis-benchmark output: ${stdout}`)
  return { perSecond: figures[0]!, p99Ms: figures[5]! }
}
