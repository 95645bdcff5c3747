import { type Violation, Violations } from '../violations.ts'
import type { Asked, AskingClient } from './history.ts'

/** The ways in which a limiter can break its word. */
type LimitRule =
  /** Use is forgotten that was told earlier than a crash may take back. */
  | 'use-lost'
  /** More is used than was ever asked for. */
  | 'use-invented'
  /** A limit is not what it was set to last. */
  | 'limit-lost'

/** Use is written down once in a second. Beside this harness a disk and a processor may take another one. */
const FORGOTTEN_MS_MAX = 2_000

/**
 * Checks what each client was told against what it had asked before; `killsMs` are the moments at which the broker was killed. Where
 * `clocksDiffer`, a leader may be behind the one before, and miss the part of a token that comes in meanwhile, which is told as a whole one.
 */
export function checkLimits(
  clients: readonly AskingClient[],
  killsMs: readonly number[],
  clocksDiffer = false,
): Violation<LimitRule>[] {
  const violations = new Violations<LimitRule>()
  for (const { name, asked } of clients) {
    checkUse(name, asked, killsMs, clocksDiffer ? 1 : 0, violations.report)
    checkSettings(name, asked, violations.report)
  }
  return violations.list()
}

type Report = (rule: LimitRule, detail: string) => void

function checkUse(
  name: string,
  asked: readonly Asked[],
  killsMs: readonly number[],
  rounding: number,
  report: Report,
): void {
  let most = rounding
  const answered: { readonly cost: number; readonly sentMs: number; readonly answeredMs: number }[] = []
  for (const one of asked) {
    if (one.kind === 'use') {
      most += one.cost
      const { cost, sentMs, answeredMs } = one
      if (answeredMs !== null) answered.push({ cost, sentMs, answeredMs })
    } else if (one.kind === 'look' && one.used !== null) {
      const kills = killsMs.filter((ms) => ms <= one.answeredMs!)
      let least = 0
      // It was counted at some time between the question and the answer, which may come after a kill where the client asked again.
      for (const { cost, sentMs, answeredMs } of answered)
        if (!kills.some((ms) => sentMs <= ms && ms < answeredMs + FORGOTTEN_MS_MAX)) least += cost
      if (one.used < least) report('use-lost', `${name} has used ${one.used} of at least ${least}`)
      if (one.used > most) report('use-invented', `${name} has used ${one.used} of at most ${most}`)
    }
  }
}

function checkSettings(name: string, asked: readonly Asked[], report: Report): void {
  let last: number | null = null
  /** Changes of which nothing was heard. Each may still be on its way between brokers, and be made once, also behind later ones. */
  const open: (number | null)[] = []
  for (const one of asked) {
    if (one.kind === 'set' && one.answeredMs === null) open.push(one.limit)
    else if (one.kind === 'set') last = one.limit
    else if (one.kind === 'get' && one.answeredMs !== null && one.limit !== last) {
      const place = open.indexOf(one.limit)
      if (place !== -1) open.splice(place, 1)
      else report('limit-lost', `${name} is ${one.limit}, and was set to ${[last, ...open].join(' or ')}`)
      last = one.limit
    }
  }
}
