import { uuidToString, ZERO_UUID } from '../../src/base/uuid.ts'
import { systemTopic } from '../../src/broker/metadata/internal-topics.ts'
import type { LimitCheck } from '../../src/extensions/rate-limiter/limit-check.ts'
import type { LimiterCommand, LimiterReply } from '../../src/extensions/rate-limiter/machine.ts'
import { rateLimiter } from '../../src/extensions/rate-limiter/system.ts'
import { isRefused } from '../../src/machine/answers.ts'
import { partitionOfKey } from '../../src/machine/partition-of-key.ts'
import { checkLimits } from '../crash/limits/checker.ts'
import type { Asked } from '../crash/limits/history.ts'
import { isUnanswered } from './cluster-client.ts'
import { Violation } from './violation.ts'
import type { World } from './world.ts'

const DOMAIN = 'default'
const BURST = 1_000_000
/** A limit that gives back next to nothing while a world lives. */
const USED = { name: 'used', limit: 1, window: '366d', burst: BURST } as const
const USERS = ['ann', 'bob']
const SETTERS = ['x', 'y']
const LOOK_CHANCE = 0.2
const DELETE_CHANCE = 0.2
/** A leader that others have replaced may answer for so long before it knows, also after it has stood still. */
const STALE_MS_MAX = 2_000

/** Clients of the limiter, each of which asks any of the brokers, and what they were told. */
export class LimitClients {
  readonly #world: World
  readonly #asked = new Map<string, Asked[]>()
  readonly #lives: Promise<void>[] = []
  #isSet = false

  constructor(world: World) {
    this.#world = world
  }

  begin(isOver: () => boolean): void {
    const { pauseMs } = this.#world.habits
    for (const name of [...USERS, ...SETTERS]) {
      const { process } = this.#world.newClient(name)
      const asked: Asked[] = []
      this.#asked.set(name, asked)
      const live = async (): Promise<void> => {
        while (!isOver()) {
          await process.sleep(pauseMs * process.random())
          asked.push(USERS.includes(name) ? await this.#use(name) : await this.#set(name))
        }
      }
      this.#lives.push(live())
    }
    for (const life of this.#lives) this.#world.begin(life)
  }

  /** Has everybody look once more, and compares what they were told. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#lives)
    const clients = [...this.#asked].map(([name, asked]) => ({ name, asked }))
    for (const { name, asked } of clients) {
      const isUser = USERS.includes(name)
      let last: Asked
      do {
        last = isUser ? await this.#look(name) : await this.#get(name)
      } while (last.answeredMs === null)
      asked.push(last)
    }
    const partition = await this.#partition()
    const leadsMs = this.#world.leadsMs.get(partition) ?? []
    // A leader whose followers are gone answers until it notices, and the next one may come much later.
    const deposedMs = this.#world.deposedMs.get(partition) ?? []
    const forgottenMs = [
      ...this.#world.troublesMs,
      ...deposedMs,
      ...leadsMs.flatMap((ms) => [ms, ms + STALE_MS_MAX]),
    ]
    const [violation] = checkLimits(clients, forgottenMs, this.#world.hasClockJumped)
    if (violation !== undefined) throw new Violation(`limits: ${violation.rule}: ${violation.detail}`)
  }

  /** The partition that holds the limits, as the world names it. */
  async #partition(): Promise<string> {
    const { admin } = this.#world
    for (;;) {
      try {
        const { topics } = await admin.callAny('Metadata', 12, {
          topics: [{ name: systemTopic(rateLimiter.name), topicId: ZERO_UUID }],
          allowAutoTopicCreation: false,
          includeClusterAuthorizedOperations: false,
          includeTopicAuthorizedOperations: false,
        })
        return `${uuidToString(topics[0]!.topicId)}-${partitionOfKey(DOMAIN, rateLimiter.partitionCount)}`
      } catch (error) {
        // A broker may have been started a moment ago.
        if (!isUnanswered(error)) throw error
      }
      await admin.pause()
    }
  }

  async #use(name: string): Promise<Asked> {
    const { clock, random } = this.#world
    if (!this.#isSet) await this.#ask({ kind: 'set', domain: DOMAIN, rule: USED })
    if (random() < LOOK_CHANCE) return await this.#look(name)
    const sentMs = clock.nowMs
    const cost = 1 + Math.floor(random() * 5)
    const reply = await this.#ask(checkOf(name, cost))
    const isCounted = reply !== null && 'results' in reply && 'remaining' in reply.results[0]!
    if (isCounted) this.#isSet = true
    return { kind: 'use', cost, sentMs, answeredMs: isCounted && this.#isAwake() ? clock.nowMs : null }
  }

  async #look(name: string): Promise<Asked> {
    const sentMs = this.#world.clock.nowMs
    const reply = await this.#ask(checkOf(name, 0))
    const result = reply !== null && 'results' in reply ? reply.results[0]! : { error: 'nothing' }
    const isTold = 'remaining' in result && Number.isFinite(result.remaining) && this.#isAwake()
    const used = isTold ? BURST - result.remaining : null
    return { kind: 'look', used, sentMs, answeredMs: used === null ? null : this.#world.clock.nowMs }
  }

  async #set(name: string): Promise<Asked> {
    const { clock, random } = this.#world
    if (random() < LOOK_CHANCE) return await this.#get(name)
    const sentMs = clock.nowMs
    const limit = random() < DELETE_CHANCE ? null : 1 + Math.floor(random() * 1_000)
    const reply = await this.#ask(
      limit === null
        ? { kind: 'delete', domain: DOMAIN, name }
        : { kind: 'set', domain: DOMAIN, rule: { name, limit, window: '1m' } },
    )
    return { kind: 'set', limit, sentMs, answeredMs: reply === null ? null : clock.nowMs }
  }

  async #get(name: string): Promise<Asked> {
    const sentMs = this.#world.clock.nowMs
    const reply = await this.#ask({ kind: 'list', domain: DOMAIN, name })
    const state = reply !== null && 'limits' in reply ? reply.limits[0] : undefined
    const answeredMs = reply === null ? null : this.#world.clock.nowMs
    return { kind: 'get', limit: state?.rule.limit ?? null, sentMs, answeredMs }
  }

  /** null: refused, or nothing was heard. */
  async #ask(command: LimiterCommand): Promise<LimiterReply | null> {
    const reply = await this.#world.askSome((host) => host.limiter.port.submit(DOMAIN, command))
    return reply === null || isRefused(reply) ? null : reply
  }

  /** Whether no broker stood still a moment ago, which may not have heard that others lead by now. */
  #isAwake(): boolean {
    const { clock, hosts } = this.#world
    return hosts.every(
      ({ process }) => clock.nowMs > process.standsUntilMs + STALE_MS_MAX || process.standsUntilMs === 0,
    )
  }
}

function checkOf(key: string, cost: number): LimiterCommand {
  const target = { kind: 'levels', levels: [{ name: USED.name, key }] } as const
  const check: LimitCheck = { target, cost, priority: null, action: { kind: 'check' } }
  return { kind: 'check', domain: DOMAIN, checks: [check] }
}
