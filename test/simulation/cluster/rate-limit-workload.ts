import { uuidToString, ZERO_UUID } from '../../../src/base/uuid.ts'
import { serviceTopic } from '../../../src/broker/metadata/internal-topics.ts'
import type { LimitCheck } from '../../../src/extensions/rate-limiter/checks/limit-check.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import type {
  LimiterCommand,
  LimiterReply,
} from '../../../src/extensions/rate-limiter/state/limiter-machine.ts'
import { partitionOfKey } from '../../../src/state-machine/partition-of-key.ts'
import { isRejected } from '../../../src/state-machine/pending-requests.ts'
import { checkLimits } from '../../process/crash/limits/checker.ts'
import type { LimitOperation } from '../../process/crash/limits/history.ts'
import { isNoResponse } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { Violation } from './violation.ts'

const DOMAIN = 'default'
const BURST = 1_000_000
/** A limit whose refill during a run is negligible. */
const USAGE_RULE = { name: 'used', limit: 1, window: '366d', burst: BURST } as const
const USERS = ['ann', 'bob']
const SETTERS = ['x', 'y']
const READ_PROBABILITY = 0.2
const DELETE_PROBABILITY = 0.2
/** How long a replaced leader may keep responding, including after a process pause. */
const STALE_MS_MAX = 2_000

/** The rate limiter workload. Clients call random brokers and record the results. */
export class LimitClients {
  readonly #simulation: ClusterSimulation
  readonly #operations = new Map<string, LimitOperation[]>()
  readonly #tasks: Promise<void>[] = []
  #isSet = false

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
      let last: LimitOperation
      do {
        last = isUser ? await this.#readUsage(name) : await this.#get(name)
      } while (last.respondedMs === null)
      operations.push(last)
    }
    const partition = await this.#partition()
    const electedMs = this.#simulation.electedMs.get(partition) ?? []
    // A leader responds until it detects the loss of its quorum, and its successor may be elected much later.
    const deposedMs = this.#simulation.deposedMs.get(partition) ?? []
    const possibleLossesMs = [
      ...this.#simulation.disruptionsMs,
      ...deposedMs,
      ...electedMs.flatMap((ms) => [ms, ms + STALE_MS_MAX]),
    ]
    const [violation] = checkLimits(clients, possibleLossesMs, this.#simulation.hasClockJumped)
    if (violation !== undefined) throw new Violation(`limits: ${violation.rule}: ${violation.detail}`)
  }

  /** The partition that stores the limits, as `topicId-index`. */
  async #partition(): Promise<string> {
    const { admin } = this.#simulation
    for (;;) {
      try {
        const { topics } = await admin.callAny('Metadata', 12, {
          topics: [{ name: serviceTopic(rateLimiterService.name), topicId: ZERO_UUID }],
          allowAutoTopicCreation: false,
          includeClusterAuthorizedOperations: false,
          includeTopicAuthorizedOperations: false,
        })
        return `${uuidToString(topics[0]!.topicId)}-${partitionOfKey(DOMAIN, rateLimiterService.partitionCount)}`
      } catch (error) {
        // The broker may still be starting.
        if (!isNoResponse(error)) throw error
      }
      await admin.backOff()
    }
  }

  async #consume(name: string): Promise<LimitOperation> {
    const { clock, random } = this.#simulation
    if (!this.#isSet) await this.#submit({ kind: 'set', domain: DOMAIN, rule: USAGE_RULE })
    if (random() < READ_PROBABILITY) return await this.#readUsage(name)
    const sentMs = clock.nowMs
    const cost = 1 + Math.floor(random() * 5)
    const reply = await this.#submit(checkOf(name, cost))
    const isCounted = reply !== null && 'results' in reply && 'remaining' in reply.results[0]!
    if (isCounted) this.#isSet = true
    return {
      kind: 'use',
      cost,
      sentMs,
      respondedMs: isCounted && this.#hasNoRecentPause() ? clock.nowMs : null,
    }
  }

  async #readUsage(name: string): Promise<LimitOperation> {
    const sentMs = this.#simulation.clock.nowMs
    const reply = await this.#submit(checkOf(name, 0))
    const result = reply !== null && 'results' in reply ? reply.results[0]! : { error: 'nothing' }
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
    const reply = await this.#submit(
      limit === null
        ? { kind: 'delete', domain: DOMAIN, name }
        : { kind: 'set', domain: DOMAIN, rule: { name, limit, window: '1m' } },
    )
    return { kind: 'set', limit, sentMs, respondedMs: reply === null ? null : clock.nowMs }
  }

  async #get(name: string): Promise<LimitOperation> {
    const sentMs = this.#simulation.clock.nowMs
    const reply = await this.#submit({ kind: 'list', domain: DOMAIN, name })
    const state = reply !== null && 'limits' in reply ? reply.limits[0] : undefined
    const respondedMs = reply === null ? null : this.#simulation.clock.nowMs
    return { kind: 'get', limit: state?.rule.limit ?? null, sentMs, respondedMs }
  }

  /** Returns null if the command was rejected or got no reply. */
  async #submit(command: LimiterCommand): Promise<LimiterReply | null> {
    const reply = await this.#simulation.callRandomBroker((host) => host.limiter.port.submit(DOMAIN, command))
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

function checkOf(key: string, cost: number): LimiterCommand {
  const target = { kind: 'levels', levels: [{ name: USAGE_RULE.name, key }] } as const
  const check: LimitCheck = { target, cost, priority: null, action: { kind: 'check' } }
  return { kind: 'check', domain: DOMAIN, checks: [check] }
}
