import type { LimitCounts } from '../../extensions/rate-limiter/state/leader-limit.ts'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { type DomainOptions, LimitsClient } from './limits-client.ts'

const OUTCOMES = ['allowed', 'near', 'rejected', 'shadow'] as const

/** The number of rate limit checks in one second, by outcome. */
type CountDelta = Readonly<Record<(typeof OUTCOMES)[number], number>>

/** Implements `limit watch`: prints each rate limit's check outcomes once per second until interrupted. */
async function limitWatch({ io, json }: CommandContext, options: DomainOptions): Promise<number> {
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  let previous: ReadonlyMap<string, LimitCounts> | null = null
  try {
    for await (const limits of new LimitsClient(io, options).watch(stop.signal)) {
      const atMs = io.environment.wallMs()
      if (previous === null)
        io.log(`watching ${limits.length} ${limits.length === 1 ? 'rate limit' : 'rate limits'}`)
      else
        for (const { name, counts } of limits) {
          const delta = diffCounts(counts, previous.get(name))
          if (OUTCOMES.every((kind) => delta[kind] === 0)) continue
          const line = json ? JSON.stringify({ atMs, name, ...delta }) : formatDelta(atMs, name, delta)
          await io.out(`${line}\n`)
        }
      previous = new Map(limits.map(({ name, counts }) => [name, counts]))
    }
  } finally {
    unsubscribe()
  }
  return EXIT_OK
}

/**
 * Returns the increase of a rate limit's counts since `previous`. If the counts were reset, returns their
 * current values.
 */
function diffCounts(counts: LimitCounts, previous: LimitCounts | undefined): CountDelta {
  const isMonotonic = previous !== undefined && OUTCOMES.every((kind) => counts[kind] >= previous[kind])
  const delta = (kind: (typeof OUTCOMES)[number]) => counts[kind] - (isMonotonic ? previous[kind] : 0)
  return {
    allowed: delta('allowed'),
    near: delta('near'),
    rejected: delta('rejected'),
    shadow: delta('shadow'),
  }
}

function formatDelta(atMs: number, name: string, delta: CountDelta): string {
  const parts = OUTCOMES.filter((kind) => delta[kind] > 0).map((kind) => `${kind} ${delta[kind]}`)
  return `${formatTimestamp(atMs)}  ${name}  ${parts.join(', ')}`
}

/** Defines the options, help and action of `limit watch` on a subcommand that the caller created. */
export function defineLimitWatchCommand(command: CliCommand): void {
  command
    .description('print the number of allowed and rejected rate limit checks every second')
    .localAction(limitWatch)
    .examples('millrace limit watch')
}
