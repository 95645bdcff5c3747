import assert from 'node:assert/strict'
import type { LimitCheck } from '../../../../src/extensions/rate-limiter/checks/limit-check.ts'
import { rateLimiterService } from '../../../../src/extensions/rate-limiter/service.ts'
import type {
  LimiterCommand,
  LimiterReply,
} from '../../../../src/extensions/rate-limiter/state/limiter-machine.ts'
import { isRejected, type Rejected } from '../../../../src/state-machine/pending-requests.ts'
import type { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { checkLimits } from '../../../process/crash/limits/checker.ts'
import type { LimitOperation } from '../../../process/crash/limits/history.ts'
import type { Trial } from './fault-scenario.ts'
import { failOnce, ServiceHarness } from './service-harness.ts'

const DOMAIN = 'default'
const BURST = 1_000
const USAGE_RULE = { name: 'used', limit: 1, window: '366d', burst: BURST } as const
const USERS = ['ann', 'bob', 'eve']
const UPDATED_LIMITS = ['x', 'y']
const ROUNDS = 24
const ROUND_MS = 250
const LOAD_TRIES_MAX = 100

/**
 * Restarts the rate limiter after one disk fault. Limit definitions must survive, and at most the last second
 * of usage may be lost.
 */
export const limitFaults: Trial = {
  name: 'one disk fault in the rate limiter',
  run: (random) => failOnce(random, (disk) => LimiterRun.run(disk)),
}

/** A broker with clients that consume and update rate limits. */
class LimiterRun {
  readonly #harness = new ServiceHarness()
  readonly #history = new Map<string, LimitOperation[]>(
    [...USERS, ...UPDATED_LIMITS].map((name) => [name, []]),
  )
  #limiter = rateLimiterService.clone()
  operationCount = 0

  static async run(disk: Parameters<ServiceHarness['startFaultInjection']>[0]): Promise<LimiterRun> {
    const run = new LimiterRun()
    const harness = run.#harness
    await run.#start()
    await harness.settled(run.#submit({ kind: 'set', domain: DOMAIN, rule: USAGE_RULE }))
    harness.startFaultInjection(disk)
    for (let round = 0; round < ROUNDS; round++) {
      const operations = [
        ...USERS.map((name) => run.#use(name, round)),
        ...UPDATED_LIMITS.map((name) => run.#set(name, round)),
      ]
      await harness.settled(Promise.all(operations))
      await harness.advance(ROUND_MS)
    }
    run.operationCount = harness.stopFaultInjection()
    return run
  }

  async checkAfter(ending: 'crash' | 'kill'): Promise<void> {
    const { broker, environment, failedMs } = this.#harness
    const endedMs = environment.wallMs()
    await this.#start(broker.fileSystem[ending]())
    for (const name of USERS) await this.#harness.settled(this.#readUsage(name))
    for (const name of UPDATED_LIMITS) await this.#harness.settled(this.#get(name))
    const clients = [...this.#history].map(([name, operations]) => ({ name, operations }))
    const killsMs = failedMs === null ? [endedMs] : [failedMs, endedMs]
    assert.deepEqual(checkLimits(clients, killsMs), [])
    await this.#harness.settled(this.#harness.broker.stop())
  }

  async #start(fileSystem?: MemoryFileSystem): Promise<void> {
    this.#limiter = rateLimiterService.clone()
    await this.#harness.start(this.#limiter, fileSystem)
  }

  #submit(command: LimiterCommand): Promise<LimiterReply | Rejected> {
    return this.#limiter.port.submit(DOMAIN, command)
  }

  async #use(name: string, round: number): Promise<void> {
    const cost = 1 + (round % 5)
    const sentMs = this.#harness.environment.wallMs()
    const reply = await this.#submit(checkOf(name, cost))
    this.#record(name, { kind: 'use', cost, sentMs, respondedMs: this.#responseTimeOf(reply) })
  }

  async #set(name: string, round: number): Promise<void> {
    const limit = round % 7 === 6 ? null : round + 1
    const sentMs = this.#harness.environment.wallMs()
    const reply = await this.#submit(
      limit === null
        ? { kind: 'delete', domain: DOMAIN, name }
        : { kind: 'set', domain: DOMAIN, rule: { name, limit, window: '1m' } },
    )
    this.#record(name, { kind: 'set', limit, sentMs, respondedMs: this.#responseTimeOf(reply) })
  }

  async #submitWithRetries(command: LimiterCommand): Promise<LimiterReply> {
    for (let tries = 0; tries < LOAD_TRIES_MAX; tries++) {
      const reply = await this.#submit(command)
      if (!isRejected(reply)) return reply
      await new Promise<void>((resolve) => this.#harness.environment.setTimer(ROUND_MS, resolve))
    }
    throw new Error('the rate limiter did not recover')
  }

  async #readUsage(name: string): Promise<void> {
    const reply = await this.#submitWithRetries(checkOf(name, 0))
    const result = 'results' in reply ? reply.results[0]! : { error: 'no result' }
    assert('remaining' in result, `the limit of ${name} is missing`)
    const ms = this.#harness.environment.wallMs()
    this.#record(name, { kind: 'read-usage', used: BURST - result.remaining, sentMs: ms, respondedMs: ms })
  }

  async #get(name: string): Promise<void> {
    const reply = await this.#submitWithRetries({ kind: 'list', domain: DOMAIN, name })
    const state = 'limits' in reply ? reply.limits[0] : undefined
    const ms = this.#harness.environment.wallMs()
    this.#record(name, { kind: 'get', limit: state?.rule.limit ?? null, sentMs: ms, respondedMs: ms })
  }

  #record(name: string, operation: LimitOperation): void {
    this.#history.get(name)!.push(operation)
  }

  #responseTimeOf(reply: LimiterReply | Rejected): number | null {
    return isRejected(reply) ? null : this.#harness.environment.wallMs()
  }
}

function checkOf(key: string, cost: number): LimiterCommand {
  const target = { kind: 'levels', levels: [{ name: USAGE_RULE.name, key }] } as const
  const check: LimitCheck = { target, cost, priority: null, action: { kind: 'check' } }
  return { kind: 'check', domain: DOMAIN, checks: [check] }
}
