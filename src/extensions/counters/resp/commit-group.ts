import type { Principal } from '../../../base/access.ts'
import type { Environment, Timer } from '../../../base/environment.ts'
import type { Refused } from '../../../machine/answers.ts'
import type { SystemPort } from '../../../machine/system/system.ts'
import { type Change, type Changed, weightOf } from '../changes.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../counter-command.ts'
import { decidedChanges } from '../decided-changes.ts'

export type CounterPort = SystemPort<CounterCommand, CounterReply, CounterQuery>

/** A change that a client waits for. */
export interface AskedChange {
  readonly namespace: string
  readonly change: Change
  readonly principal: Principal
  readonly answer: (changed: Changed | Refused) => void
  readonly fail: (error: unknown) => void
}

/** The most changes of a group, of plain ones: some milliseconds of work. */
const CHANGES_MAX = 4_000
/** The part of the time of the last commit for which others are waited for, where a timer can tell so short a time. */
const WAIT_SHARE = 1 / 4
const WAIT_MS_MIN = 1
const WAIT_MS_MAX = 5
/** The turns without a newcomer after which nobody is waited for where commits are fast. */
const QUIET_TURNS = 3
const CREATING: ReadonlySet<Change['kind']> = new Set(['add', 'note', 'union'])

/**
 * The changes that one machine is asked for, a group at a time: what comes while one is on its way to the disk goes with the next. Who has
 * been answered often asks again at once, and would come too late for a group that leaves before. So it waits for as many as there were,
 * as long as they keep coming, and where a commit takes long for a part of that time.
 */
export class CommitGroup {
  readonly #port: CounterPort
  readonly #environment: Environment
  readonly #machineKey: string
  #waiting: AskedChange[] = []
  #isPlanned = false
  #isUnderWay = false
  /** So many are likely to come for the next group. */
  #expected = 0
  /** So many waited at the end of the last turn, and since so many turns nobody has come. */
  #seen = 0
  #quietTurns = 0
  #waitTimer: Timer | null = null

  constructor(port: CounterPort, environment: Environment, machineKey: string) {
    this.#port = port
    this.#environment = environment
    this.#machineKey = machineKey
  }

  /** Has a change decided behind all that were asked for before. */
  ask(asked: AskedChange): void {
    this.#waiting.push(asked)
    if (!this.#isUnderWay) this.#lookLater()
  }

  #lookLater(): void {
    if (this.#isPlanned) return
    this.#isPlanned = true
    this.#environment.afterTurn(() => {
      this.#isPlanned = false
      this.#look()
    })
  }

  /** Looks at the end of a turn whether others are still coming. */
  #look(): void {
    const count = this.#waiting.length
    this.#quietTurns = count === this.#seen ? this.#quietTurns + 1 : 0
    this.#seen = count
    if (count >= this.#expected || (this.#quietTurns === QUIET_TURNS && this.#waitTimer === null))
      this.#leave()
    else if (this.#quietTurns < QUIET_TURNS) this.#lookLater()
  }

  #leave(): void {
    this.#waitTimer?.cancel()
    this.#waitTimer = null
    this.#seen = 0
    if (this.#isUnderWay || this.#waiting.length === 0) return
    this.#isUnderWay = true
    let count = 0
    for (let weight = 0; count < this.#waiting.length && weight < CHANGES_MAX; count++)
      weight += weightOf(this.#waiting[count]!.change)
    const group = this.#waiting.splice(0, count)
    const startedMs = this.#environment.monotonicMs()
    const isOver = (): void => this.#answered(group.length, this.#environment.monotonicMs() - startedMs)
    this.#decide(group).then(isOver, (error: unknown) => {
      for (const { fail } of group) fail(error)
      isOver()
    })
  }

  #answered(count: number, tookMs: number): void {
    this.#isUnderWay = false
    this.#expected = Math.min(CHANGES_MAX, count + this.#waiting.length)
    const waitMs = Math.min(WAIT_MS_MAX, WAIT_SHARE * tookMs)
    this.#quietTurns = 0
    if (waitMs >= WAIT_MS_MIN) this.#waitTimer = this.#environment.setTimer(waitMs, () => this.#leave())
    this.#lookLater()
  }

  async #decide(group: readonly AskedChange[]): Promise<void> {
    const byNamespace = new Map<string, AskedChange[]>()
    for (const asked of group) {
      const known = byNamespace.get(asked.namespace)
      if (known === undefined) byNamespace.set(asked.namespace, [asked])
      else known.push(asked)
    }
    await Promise.all([...byNamespace].map(([namespace, asked]) => this.#decideIn(namespace, asked)))
  }

  async #decideIn(namespace: string, asked: readonly AskedChange[]): Promise<void> {
    const changes = asked.map(({ change }) => change)
    if (changes.every(({ kind }) => kind === 'get') && (await this.#port.isUnused())) {
      for (const { answer } of asked) answer({ fault: 'not-there' })
      return
    }
    // The principal only decides who is charged for a new namespace, so a reader must not be chosen.
    const { principal } = asked.find(({ change }) => CREATING.has(change.kind)) ?? asked[0]!
    const changed = await decidedChanges(this.#port, this.#machineKey, namespace, changes, { principal })
    for (const [index, { answer }] of asked.entries()) answer(changed[index]!)
  }
}
