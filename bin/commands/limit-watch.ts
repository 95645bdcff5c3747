import type { Command } from 'commander'
import type { LimitCounts } from '../../src/extensions/rate-limiter/held-limit.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type DomainOptions, LimitsClient } from '../limits-client.ts'
import { timeText } from '../record-format.ts'
import type { Wiring } from '../wiring.ts'

const KINDS = ['allowed', 'near', 'rejected', 'shadow'] as const

/** The checks of one second, by what came of them. */
type Gained = Readonly<Record<(typeof KINDS)[number], number>>

/** `limit watch`: what came of the checks of each second, until it is interrupted. */
async function limitWatch(io: Io, json: boolean, options: DomainOptions): Promise<number> {
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  let before: ReadonlyMap<string, LimitCounts> | null = null
  try {
    for await (const limits of new LimitsClient(io, options).watch(stop.signal)) {
      const atMs = io.environment.wallMs()
      if (before === null)
        io.note(`watching ${limits.length} ${limits.length === 1 ? 'rate limit' : 'rate limits'}`)
      else
        for (const { name, counts } of limits) {
          const gained = gainedOf(counts, before.get(name))
          if (KINDS.every((kind) => gained[kind] === 0)) continue
          const line = json ? JSON.stringify({ atMs, name, ...gained }) : textOf(atMs, name, gained)
          await io.out(`${line}\n`)
        }
      before = new Map(limits.map(({ name, counts }) => [name, counts]))
    }
  } finally {
    unsubscribe()
  }
  return EXIT_OK
}

/** The growth of counts. Where they have begun anew, all that they have. */
function gainedOf(counts: LimitCounts, before: LimitCounts | undefined): Gained {
  const isSame = before !== undefined && KINDS.every((kind) => counts[kind] >= before[kind])
  const gained = (kind: (typeof KINDS)[number]) => counts[kind] - (isSame ? before[kind] : 0)
  return {
    allowed: gained('allowed'),
    near: gained('near'),
    rejected: gained('rejected'),
    shadow: gained('shadow'),
  }
}

function textOf(atMs: number, name: string, gained: Gained): string {
  const told = KINDS.filter((kind) => gained[kind] > 0).map((kind) => `${kind} ${gained[kind]}`)
  return `${timeText(atMs)}  ${name}  ${told.join(', ')}`
}

/** The `limit watch` command, of which `command` has the name and the options of all its like. */
export function limitWatchCommand(command: Command, wiring: Wiring): void {
  command
    .description('print the number of allowed and rejected rate limit checks every second')
    .action((options: DomainOptions) => wiring.local(command, (io, json) => limitWatch(io, json, options)))
  wiring.example(command, 'millrace limit watch')
}
