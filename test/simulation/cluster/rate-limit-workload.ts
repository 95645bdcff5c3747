import { getOrCreate } from '../../../src/base/collections.ts'
import { uuidToString, ZERO_UUID } from '../../../src/base/uuid.ts'
import { serviceTopic } from '../../../src/broker/metadata/internal-topics.ts'
import type { CheckResult } from '../../../src/extensions/rate-limiter/checks/evaluate-check.ts'
import { simpleCheck } from '../../../src/extensions/rate-limiter/checks/limit-check.ts'
import { LimitChecker } from '../../../src/extensions/rate-limiter/local/limit-checker.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import type {
  LimiterCommand,
  LimiterReply,
} from '../../../src/extensions/rate-limiter/state/limiter-machine.ts'
import { copyDefinitions } from '../../../src/extensions/rate-limiter/worker/definition-copier.ts'
import { partitionOfKey, type Route } from '../../../src/state-machine/partition-of-key.ts'
import { isRejected } from '../../../src/state-machine/pending-requests.ts'
import { checkLimits } from '../../process/crash/limits/checker.ts'
import type { LimitClientHistory, LimitOperation } from '../../process/crash/limits/history.ts'
import { isNoResponse } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { Violation } from './violation.ts'

const DOMAIN = 'default'
const KEYED_DOMAIN = 'spread'
const BURST = 1_000_000
/** A limit whose refill during a run is negligible. */
const USAGE_RULE = { name: 'used', limit: 1, window: '366d', burst: BURST } as const
/** The clients of `KEYED_DOMAIN`. Each uses its name as its key, and together they cover all partitions. */
const KEYED_USERS = ['user-a', 'user-b']
const KEYED_SETTERS = ['user-c', 'user-d']
const USERS = ['ann', 'bob', ...KEYED_USERS]
const SETTERS = ['x', 'y', ...KEYED_SETTERS]
const READ_PROBABILITY = 0.2
const DELETE_PROBABILITY = 0.2
/** How long a replaced leader may keep responding, including after a process pause. */
const STALE_MS_MAX = 2_000

/** The rate limiter workload. Clients call random brokers and record the results. */
export class LimitClients {
  readonly #simulation: ClusterSimulation
  readonly #operations = new Map<string, LimitOperation[]>()
  readonly #tasks: Promise<void>[] = []
  readonly #checkers = new Map<object, LimitChecker>()
  /** The domains that are known to have `USAGE_RULE`. */
  readonly #preparedDomains = new Set<string>()

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
  }

  start(isFinished: () => boolean): void {
    const { pauseMs } = this.#simulation.profile
    for (const name of [...USERS, ...SETTERS]) {
      const { process } = this.#simulation.newClient(name)
      const operations: LimitOperation[] = []
      this.#operations.set(name, operations)
      const run = async (): Promise<void> => {
        while (!isFinished()) {
          await process.sleep(pauseMs * process.random())
          await this.#prepare(domainOf(name))
          if (!this.#preparedDomains.has(domainOf(name))) continue
          operations.push(USERS.includes(name) ? await this.#consume(name) : await this.#set(name))
        }
      }
      this.#tasks.push(run())
    }
    for (const task of this.#tasks) this.#simulation.spawn(task)
  }

  /** Makes a final read for each client, then checks the history. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#tasks)
    const clients = [...this.#operations].map(([name, operations]) => ({ name, operations }))
    for (const { name, operations } of clients) {
      const isUser = USERS.includes(name)
      while (!this.#preparedDomains.has(domainOf(name))) await this.#prepare(domainOf(name))
      let last: LimitOperation
      do {
        last = isUser ? await this.#readUsage(name) : await this.#get(name)
      } while (last.respondedMs === null)
      operations.push(last)
    }
    const topicId = await this.#topicId()
    for (const client of clients) this.#verify(client, `${topicId}-${partitionOf(client.name)}`)
  }

  #verify(client: LimitClientHistory, partition: string): void {
    const electedMs = this.#simulation.electedMs.get(partition) ?? []
    // A leader responds until it detects the loss of its quorum, and its successor may be elected much later.
    const deposedMs = this.#simulation.deposedMs.get(partition) ?? []
    const possibleLossesMs = [
      ...this.#simulation.disruptionsMs,
      ...deposedMs,
      ...electedMs.flatMap((ms) => [ms, ms + STALE_MS_MAX]),
    ]
    const [violation] = checkLimits([client], possibleLossesMs, this.#simulation.hasClockJumped)
    if (violation !== undefined) throw new Violation(`limits: ${violation.rule}: ${violation.detail}`)
  }

  async #topicId(): Promise<string> {
    const { admin } = this.#simulation
    for (;;) {
      try {
        const { topics } = await admin.callAny('Metadata', 12, {
          topics: [{ name: serviceTopic(rateLimiterService.name), topicId: ZERO_UUID }],
          allowAutoTopicCreation: false,
          includeClusterAuthorizedOperations: false,
          includeTopicAuthorizedOperations: false,
        })
        return uuidToString(topics[0]!.topicId)
      } catch (error) {
        // The broker may still be starting.
        if (!isNoResponse(error)) throw error
      }
      await admin.backOff()
    }
  }

  async #prepare(domain: string): Promise<void> {
    if (this.#preparedDomains.has(domain)) return
    const optIn = { kind: 'partition', domain, isByKey: true, copiedRevision: 0 } as const
    const isReady = domain === DOMAIN || (await this.#change(optIn))
    if (isReady && (await this.#change({ kind: 'set', domain, rule: USAGE_RULE })))
      this.#preparedDomains.add(domain)
    else await this.#simulation.admin.backOff()
  }

  async #consume(name: string): Promise<LimitOperation> {
    const { clock, random } = this.#simulation
    if (random() < READ_PROBABILITY) return await this.#readUsage(name)
    const sentMs = clock.nowMs
    const cost = 1 + Math.floor(random() * 5)
    const isCounted = 'remaining' in (await this.#check(name, cost))
    return {
      kind: 'use',
      cost,
      sentMs,
      respondedMs: isCounted && this.#hasNoRecentPause() ? clock.nowMs : null,
    }
  }

  async #readUsage(name: string): Promise<LimitOperation> {
    const sentMs = this.#simulation.clock.nowMs
    const result = await this.#check(name, 0)
    const isValid = 'remaining' in result && Number.isFinite(result.remaining) && this.#hasNoRecentPause()
    const used = isValid ? BURST - result.remaining : null
    return {
      kind: 'read-usage',
      used,
      sentMs,
      respondedMs: used === null ? null : this.#simulation.clock.nowMs,
    }
  }

  async #set(name: string): Promise<LimitOperation> {
    const { clock, random } = this.#simulation
    if (random() < READ_PROBABILITY) return await this.#get(name)
    const sentMs = clock.nowMs
    const limit = random() < DELETE_PROBABILITY ? null : 1 + Math.floor(random() * 1_000)
    const domain = domainOf(name)
    const isDone = await this.#change(
      limit === null
        ? { kind: 'delete', domain, name }
        : { kind: 'set', domain, rule: { name, limit, window: '1m' } },
    )
    return { kind: 'set', limit, sentMs, respondedMs: isDone ? clock.nowMs : null }
  }

  /** Reads a definition in the partition that evaluates the client's key. */
  async #get(name: string): Promise<LimitOperation> {
    const sentMs = this.#simulation.clock.nowMs
    const reply = await this.#submit(partitionOf(name), { kind: 'list', domain: domainOf(name), name })
    const state = reply !== null && 'limits' in reply ? reply.limits[0] : undefined
    const respondedMs = reply === null ? null : this.#simulation.clock.nowMs
    return { kind: 'get', limit: state?.rule.limit ?? null, sentMs, respondedMs }
  }

  async #check(key: string, cost: number): Promise<CheckResult> {
    const reply = await this.#simulation.callRandomBroker(({ limiter: { port } }) => {
      const checker = getOrCreate(this.#checkers, port, () => new LimitChecker(port))
      return checker.check(domainOf(key), [simpleCheck(USAGE_RULE.name, key, cost)], null)
    })
    return reply === null || isRejected(reply) ? { error: 'no response' } : reply.results[0]!
  }

  /** Changes a domain as the HTTP routes do, and returns whether they would report success. */
  async #change(command: LimiterCommand): Promise<boolean> {
    const { domain } = command
    const reply = await this.#submit(domain, command)
    if (reply === null || reply.isByKey !== true) return reply !== null
    const copied = await this.#simulation.callRandomBroker((host) =>
      copyDefinitions(host.limiter.port, domain),
    )
    return typeof copied === 'number'
  }

  /** Returns null if the command was rejected or got no reply. */
  async #submit(route: Route, command: LimiterCommand): Promise<LimiterReply | null> {
    const reply = await this.#simulation.callRandomBroker((host) => host.limiter.port.submit(route, command))
    return reply === null || isRejected(reply) ? null : reply
  }

  /** A recently paused broker may not know yet that it was deposed. */
  #hasNoRecentPause(): boolean {
    const { clock, hosts } = this.#simulation
    return hosts.every(
      ({ process }) => clock.nowMs > process.pausedUntilMs + STALE_MS_MAX || process.pausedUntilMs === 0,
    )
  }
}

function domainOf(client: string): string {
  return [...KEYED_USERS, ...KEYED_SETTERS].includes(client) ? KEYED_DOMAIN : DOMAIN
}

function partitionOf(client: string): number {
  const key = domainOf(client) === DOMAIN ? DOMAIN : `${KEYED_DOMAIN}/${client}`
  return partitionOfKey(key, rateLimiterService.partitionCount)
}
