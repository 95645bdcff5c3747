import { type ByteString, encodeReply, type Reply, textOf } from '../../../endpoint/resp-reply.ts'
import {
  CAPACITY_WARNING_USAGE,
  type ResourceCondition,
  type ResourceWarning,
} from '../../../model/broker/health-report.ts'
import { VALUE_BYTES_CEILING } from '../../../model/broker/large-values.ts'
import { DEFAULT_CHECKPOINT_SIZES } from '../../../state-machine/rolling-checkpoint.ts'
import type { PartitionMemory } from '../../../state-machine/service/memory-budget.ts'
import type { Deferral } from '../../../state-machine/service/request-queue.ts'
import {
  replyWith,
  type ServiceContext,
  type ServiceDecision,
  type ServiceMachine,
  type Session,
  type StatusCapability,
} from '../../../state-machine/service/service-machine.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import type { DecisionContext, TimerChange } from '../../../state-machine/state-machine.ts'
import { Leases } from '../blocking/leases.ts'
import { isLeaseCommand } from '../blocking/messages.ts'
import { Waiters } from '../blocking/waiters.ts'
import { KEYSPACE_METRICS } from '../keyspace-metrics.ts'
import type { Scripting } from '../lua/scripting.ts'
import { Mailboxes } from '../pubsub/mailboxes.ts'
import { isPubSubCommand, type PubSubCommand } from '../pubsub/messages.ts'
import { KeyStore } from '../store/key-store.ts'
import { checkLimit, ELEMENTS_MAX, KEYS_MAX, LARGE_VALUE_LEVEL, sizeLimitsOf } from '../store/limits.ts'
import { aclState } from './caller.ts'
import { KeyspaceClock } from './keyspace-clock.ts'
import type {
  Batch,
  BatchResult,
  Call,
  KeyspaceCommand,
  KeyspaceQuery,
  KeyspaceReply,
  Request,
} from './keyspace-command.ts'
import type { KeyspaceEvent } from './keyspace-event.ts'
import { LeaderTime } from './leader-time.ts'
import { type KeyspaceState, RequestRunner } from './request-runner.ts'
import { Watches } from './watches.ts'

type Context = DecisionContext & Pick<ServiceContext, 'denialOf' | 'clientAccess'>
type KeyspaceDecision = ServiceDecision<KeyspaceCommand, KeyspaceEvent, KeyspaceReply>

/** A batch starts no further request after this much work (about 4 ms), or these bytes of changes and replies. */
const BATCH_WORK_MAX = 4_000
const BATCH_BYTES_MAX = 1024 * 1024
/** Below release level 2, a message between brokers holds 16 MiB, and encodes replies in UTF-8. */
const FORWARDED_REPLY_BYTES_MAX = 12 * 1024 * 1024
/** Prefetching is not charged as work, so it skips long keys. */
const PREFETCHED_KEY_BYTES_MAX = 128
const SWEEP_INTERVAL_MS = 100
const SWEEP_WORK_MAX = 1_000
/**
 * A failover delays expiry by the age of the last logged time. Without writes, the clock is logged at intervals
 * of a tenth of the idle time, within these bounds.
 */
const CLOCK_INTERVAL_MS_MIN = 500
const CLOCK_INTERVAL_MS_MAX = 60_000
/** A user's HTTP requests share one position in the queue for turns. */
const HTTP_SENDER = 'http'
const INTERNAL_ERROR = "-ERR internal error (see the leader's log): the command was not run\r\n"
const ALMOST_FULL: ResourceCondition = {
  kind: 'redis-key-almost-full',
  type: 'key',
  label: 'Redis collections or databases that are almost full',
  nextStep: `Delete data, or split it. A collection holds ${ELEMENTS_MAX} elements, and a database ${KEYS_MAX} keys. For more bytes in a collection, raise service.value.bytes.max.`,
}

/** The state that a broker keeps when its state machine is rebuilt from the log. */
export class BrokerState {
  /** The request that last threw an unexpected error. A retry skips it and the rest of its pipeline. */
  poisonPill: {
    readonly sender: string
    readonly sequence: number
    readonly position: number
    readonly index: number
  } | null = null
}

/**
 * The state machine of the Redis keyspace. Unlike other services, it changes its store in `decide`, because
 * each request must see the writes of the previous one. The store skips its own event in `apply`.
 */
export class KeyspaceMachine
  implements ServiceMachine<KeyspaceCommand, KeyspaceEvent, KeyspaceReply, KeyspaceQuery>, KeyspaceState
{
  readonly status: StatusCapability = this
  readonly store: KeyStore
  readonly scripting: Scripting
  readonly time: LeaderTime
  /**
   * Redis clients resend a write after a few seconds, so the log that a new leader replays must be short. The minimum
   * takes far less time to replay than an election, and keeps a small keyspace from being copied all the time.
   */
  readonly checkpointSizes = {
    ...DEFAULT_CHECKPOINT_SIZES,
    intervalBytesMin: 16 * 1024 * 1024,
    intervalFactor: 1 / 2,
  }
  readonly watches = new Watches()
  /** Created by `resume`. */
  waiters!: Waiters
  readonly mailboxes = new Mailboxes()
  readonly stats = { commandCount: 0, rollbacks: { work: 0, size: 0, memory: 0, lua: 0, acl: 0 } }
  readonly #memory: PartitionMemory
  readonly #broker: BrokerState
  #clock!: KeyspaceClock
  #leaderId = ''
  /** From the latest batch. Until then, only stored values can move. */
  #valueBytesMax = VALUE_BYTES_CEILING
  #isTicking = false
  #lastWriteMs = 0
  #lastLoggedMs = 0

  constructor(
    memory: PartitionMemory,
    scripting: Scripting,
    broker = new BrokerState(),
    readClockMs = () => 0,
  ) {
    this.time = new LeaderTime(readClockMs)
    this.scripting = scripting
    this.#broker = broker
    this.#memory = memory
    this.store = new KeyStore(memory.state, {
      onChange: (database, key) => {
        this.watches.onChange(database, key)
        this.waiters.onChange(database, key)
      },
      onFlush: (database) => this.watches.onFlush(database),
    })
  }

  resume(context: Context): KeyspaceDecision {
    this.#leaderId = context.uniqueId()
    this.#clock = new KeyspaceClock(this.store.clockMs, context)
    this.#lastWriteMs = this.#lastLoggedMs = this.#clock.nowMs
    this.waiters = new Waiters(this.store, this.#memory.state, new Leases(this.#leaderId))
    return this.#withWaiters({ events: [], timers: this.#scheduleTick() })
  }

  sessionOf(command: KeyspaceCommand): Session | undefined {
    return command.kind === 'batch' ? command : undefined
  }

  decide(command: KeyspaceCommand, requestId: number, context: Context): KeyspaceDecision {
    if ('valueBytesMax' in command) this.#valueBytesMax = command.valueBytesMax ?? this.#valueBytesMax
    this.store.featureLevel = context.featureLevel
    this.store.limits = sizeLimitsOf(this.#valueBytesMax, context.featureLevel)
    return isPubSubCommand(command)
      ? this.mailboxes.decide(command, requestId)
      : this.#withWaiters(this.#decideOnKeys(command, requestId, context))
  }

  #decideOnKeys(
    command: Exclude<KeyspaceCommand, PubSubCommand>,
    requestId: number,
    context: Context,
  ): KeyspaceDecision {
    if (command.kind === 'yield') {
      this.time.endIteration()
      return { events: [] }
    }
    this.#clock.advance(context)
    if (command.kind === 'tick') return this.#tick()
    if (isLeaseCommand(command))
      for (const id of this.waiters.leases.decide(command, requestId)) this.waiters.cancel(id)
    if (isLeaseCommand(command) || command.kind === 'serve-waiters') {
      this.#serveWaiters({ work: 0 })
      return { events: this.#takeChanges(), timers: this.#scheduleTick() }
    }
    if (aclState(context) === 'stale')
      return { events: [], replies: [{ requestId, reply: { rejected: 'unavailable' }, isInterim: true }] }
    this.store.seed(context)
    const runner = new RequestRunner(this, this.#clock, context)
    if (command.kind === 'batch') return this.#decideBatch(command, requestId, runner)
    const reply = this.#runCall(command, runner)
    return { ...replyWith(requestId, reply, this.#takeChanges()), timers: this.#timersAfter(runner) }
  }

  #runCall({ caller, database, commands, isDeferred }: Call, runner: RequestRunner): KeyspaceReply {
    const { time } = this
    if (time.mustYield) return { rejected: 'overloaded' }
    runner.setCaller(caller, database)
    const hasTurn = time.hasTurn(HTTP_SENDER, caller.name, runner.nowMs)
    const request = { kind: 'exec', commands, watch: null } as const
    const reply = isDeferred && !hasTurn ? undefined : runner.run(request, hasTurn, (plain) => plain)
    if (reply === undefined)
      return { kind: 'call-deferred', waitMs: time.enqueue(HTTP_SENDER, caller.name, runner.nowMs) }
    if (hasTurn) runner.endTurn(HTTP_SENDER, 0, isDeferred)
    return { kind: 'call', replies: Array.isArray(reply) ? reply : [reply] }
  }

  query(): KeyspaceReply {
    const databases = this.store.databases
      .map(({ keyCount, expiringCount }, database) => ({ database, keyCount, expiringCount }))
      .filter(({ keyCount }) => keyCount > 0)
    const { usedBytes: bytes, freeBytes } = this.#memory.state
    return {
      kind: 'size',
      databases,
      bytes,
      bytesMax: Math.floor(bytes + freeBytes),
      expiredCount: this.store.expiredCount,
      commandCount: this.stats.commandCount,
    }
  }

  samples(metric: string): ServiceSample[] {
    const { field } = KEYSPACE_METRICS.find(({ name }) => name === metric)!
    if (field === 'rollbacks')
      return Object.entries(this.stats.rollbacks).map(([limit, value]) => ({ labels: { limit }, value }))
    const values = {
      keys: this.store.keyCount,
      expiring: this.store.expiringCount,
      expired: this.store.expiredCount,
      commands: this.stats.commandCount,
      blocked: this.waiters.count,
      subscriptions: this.mailboxes.subscriptionCount,
    }
    return [{ labels: {}, value: values[field] }]
  }

  *healthWarnings(): Iterable<ResourceWarning> {
    for (const key of this.store.crowdedKeys()) yield { condition: ALMOST_FULL, name: textOf(key) }
    for (const [index, { keyCount }] of this.store.databases.entries())
      if (keyCount >= CAPACITY_WARNING_USAGE * KEYS_MAX)
        yield { condition: ALMOST_FULL, name: `database ${index}` }
  }

  apply(event: KeyspaceEvent): void {
    this.store.apply(event)
  }

  *checkpoint(): Generator<KeyspaceEvent | null, void, undefined> {
    // Small keys cost more time per byte than a checkpoint slice assumes, so each event adds a pause.
    for (const event of this.store.checkpoint()) yield* [event, null]
  }

  #decideBatch(batch: Batch, requestId: number, runner: RequestRunner): KeyspaceDecision {
    const result = this.#runBatch(batch, runner)
    const events = this.#takeChanges()
    const isRepeatable = events.length === 0 && runner.published.length === 0
    const replies = [...this.mailboxes.send(runner.published), { requestId, reply: result, isRepeatable }]
    return { events, replies, timers: this.#timersAfter(runner) }
  }

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  #runBatch(batch: Batch, runner: RequestRunner): BatchResult {
    const replies: ByteString[][] = []
    const work: number[] = []
    const result = { kind: 'batch', leaderId: this.#leaderId, replies, work } as const
    const { time } = this
    if (time.mustYield || (batch.leaderId !== null && batch.leaderId !== this.#leaderId)) return result
    const deferrals: Deferral[] = []
    const { sender, sequence } = batch
    const { poisonPill } = this.#broker
    const pill = poisonPill?.sender === sender && poisonPill.sequence === sequence ? poisonPill : null
    let replyBytes = 0
    const isFull = () =>
      runner.work >= BATCH_WORK_MAX || replyBytes + this.store.pendingBytes >= BATCH_BYTES_MAX
    this.#serveWaiters(runner)
    this.store.expectLookups(batch.pipelines[0]?.database ?? 0, likelyKeysOf(batch))
    for (const { caller, database, isResp3, requests, aclVersion, isDeferred } of batch.pipelines) {
      if (isFull()) break
      const startWork = runner.work
      const startBytes = replyBytes + this.store.pendingBytes
      const encoded: ByteString[] = []
      const encode = (reply: Reply) => encodeWithinLimit(reply, isResp3, this.store)
      runner.setCaller(caller, database, aclVersion)
      const position = replies.length
      const hasTurn = time.hasTurn(sender, caller.name, runner.nowMs)
      const run = (request: Request) =>
        isDeferred && !hasTurn ? undefined : runner.run(request, hasTurn, encode)
      try {
        for (const request of requests) {
          if (isFull() || (!this.scripting.isLoaded && this.#mustWaitForLua(request, runner))) break
          const isSkipped = pill?.position === position && encoded.length >= pill.index
          const reply = isSkipped ? INTERNAL_ERROR : run(request)
          if (reply === undefined) {
            deferrals.push({ position, waitMs: time.enqueue(sender, caller.name, runner.nowMs) })
            break
          }
          replyBytes += reply.length
          encoded.push(reply)
          this.#serveWaiters(runner)
        }
      } catch (error) {
        this.#broker.poisonPill = { sender, sequence, position, index: encoded.length }
        throw error
      }
      replies.push(encoded)
      if (hasTurn) runner.endTurn(sender, startWork, isDeferred === true)
      // Bytes delay other clients too, on the disk and the network.
      const bytesShare = (replyBytes + this.store.pendingBytes - startBytes) / BATCH_BYTES_MAX
      work.push(Math.ceil(Math.max(runner.work - startWork, bytesShare * BATCH_WORK_MAX)))
      // A second poison pill in this batch would replace the first, and the retries would never succeed.
      if (pill?.position === position) break
    }
    return deferrals.length === 0 ? result : { ...result, deferrals }
  }

  /** Serves waiters until none is due or the batch is full. A full batch starts no further request. */
  #serveWaiters(batch: { work: number }): void {
    const { waiters, store } = this
    while (waiters.hasWork && batch.work < BATCH_WORK_MAX && store.pendingBytes < BATCH_BYTES_MAX)
      batch.work += waiters.step(this.#clock.nowMs)
  }

  /** Adds the replies and timers that changes of the waiters have caused. */
  #withWaiters(decision: KeyspaceDecision): KeyspaceDecision {
    const { leases, hasWork } = this.waiters
    leases.notify()
    if (leases.replies.length + leases.timers.length === 0 && !hasWork) return decision
    const timers = [...(decision.timers ?? []), ...leases.timers.splice(0)]
    if (hasWork) timers.push({ key: 'waiters', delayMs: 0, command: { kind: 'serve-waiters' } })
    return { ...decision, replies: [...(decision.replies ?? []), ...leases.replies.splice(0)], timers }
  }

  /** Starts to load the Lua VM if the request needs it. After a failed load, the request runs and gets the error. */
  #mustWaitForLua(request: Request, runner: RequestRunner): boolean {
    if (!runner.needsLua(request)) return false
    this.scripting.load().catch(() => {})
    return this.scripting.loadError === undefined
  }

  #takeChanges(): KeyspaceEvent[] {
    const event = this.store.takeEvent()
    if (event === null) return []
    this.#lastWriteMs = this.#lastLoggedMs = this.#clock.nowMs
    return [event]
  }

  /** Deletes expired keys, and logs the clock if that is due. */
  #tick(): KeyspaceDecision {
    const { nowMs } = this.#clock
    const hasMore = this.store.sweep(nowMs, SWEEP_WORK_MAX)
    const intervalMs = Math.min(
      CLOCK_INTERVAL_MS_MAX,
      Math.max(CLOCK_INTERVAL_MS_MIN, (nowMs - this.#lastWriteMs) / 10),
    )
    const event = this.store.takeEvent(nowMs - this.#lastLoggedMs >= intervalMs)
    if (event !== null) this.#lastLoggedMs = nowMs
    this.#isTicking = false
    return {
      events: event === null ? [] : [event],
      timers: this.#scheduleTick(hasMore ? 1 : SWEEP_INTERVAL_MS),
    }
  }

  #timersAfter(runner: RequestRunner): TimerChange<KeyspaceCommand>[] {
    return [...this.#scheduleTick(), ...this.time.countDecision(runner.startMs)]
  }

  #scheduleTick(delayMs = SWEEP_INTERVAL_MS): TimerChange<KeyspaceCommand>[] {
    if (this.#isTicking || this.store.expiringCount === 0) return []
    this.#isTicking = true
    return [{ key: 'tick', delayMs, command: { kind: 'tick' } }]
  }
}

/** Returns the first argument of each command, which is usually its only key. */
function likelyKeysOf({ pipelines }: Batch): ByteString[] {
  const keys: ByteString[] = []
  for (const { requests } of pipelines)
    for (const request of requests) {
      const key = Array.isArray(request) ? request[1] : undefined
      if (key !== undefined && key.length <= PREFETCHED_KEY_BYTES_MAX && key !== keys.at(-1)) keys.push(key)
    }
  return keys
}

function encodeWithinLimit(reply: Reply, isResp3: boolean, store: KeyStore): ByteString {
  const encoded = encodeReply(reply, isResp3)
  const isUtf8 = store.featureLevel < LARGE_VALUE_LEVEL && 2 * encoded.length > FORWARDED_REPLY_BYTES_MAX
  // A stored string stays readable if the limit is lowered.
  if (typeof reply !== 'string') store.checkSize('the reply', encoded.length, 'reply')
  if (isUtf8)
    checkLimit(
      'the reply',
      Buffer.byteLength(encoded),
      'bytes in UTF-8',
      FORWARDED_REPLY_BYTES_MAX,
      store.limits.advice,
    )
  return encoded
}
