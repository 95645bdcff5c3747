import type { LimitCounts, LimitWithCounts } from '../../../sdk/javascript/src/generated/paths.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import type { DomainOptions } from './limits-client.ts'

const OUTCOMES = ['allowed', 'near', 'rejected', 'shadow'] as const

/** The number of rate limit checks in one second, by outcome. */
type CountDelta = Readonly<Record<(typeof OUTCOMES)[number], number>>

/** Implements `limit watch`: prints each rate limit's check outcomes once per second until interrupted. */
async function limitWatch(context: HttpContext, { domain }: DomainOptions): Promise<void> {
  const { io, output, http, interruptSignal } = context
  const events = http.watch<{ limits: Pick<LimitWithCounts, 'name' | 'counts'>[] }>(
    interruptSignal(),
    (client) => client.GET('/v1/limits/watch', { params: { query: { domain } } }),
  )
  let previous: ReadonlyMap<string, LimitCounts> | null = null
  for await (const { limits } of events) {
    const atMs = io.environment.wallMs()
    if (previous === null) io.log(`watching ${formatCount(limits.length, 'rate limit')}`)
    else
      for (const { name, counts } of limits) {
        const delta = diffCounts(counts, previous.get(name))
        if (OUTCOMES.every((kind) => delta[kind] === 0)) continue
        await output.data({ at_ms: atMs, name, ...delta }, formatDelta(atMs, name, delta))
      }
    previous = new Map(limits.map(({ name, counts }) => [name, counts]))
  }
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
    .httpAction(limitWatch)
    .examples('millrace limit watch')
}
