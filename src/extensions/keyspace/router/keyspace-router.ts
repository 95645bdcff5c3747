import { GroupCommitTrigger } from '../../../base/group-commit-trigger.ts'
import { sleep, withTimeout } from '../../../base/timing.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import { ALLOW_ALL_CHECK } from '../../../model/security/permissions.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'
import { BlockedClients } from '../blocking/blocked-clients.ts'
import {
  type Batch,
  type BatchResult,
  type KeyspacePort,
  type KeyspaceReply,
  MACHINE_KEY,
  type Pipeline,
} from '../state/keyspace-command.ts'
import { packStrings, unpackStrings } from '../state/long-strings.ts'
import { packBatch } from '../state/packed-batch.ts'
import { readEmptyKeyspace } from '../state/read-empty-keyspace.ts'
import { LARGE_VALUE_LEVEL } from '../store/limits.ts'
import { BATCH_REQUESTS_MAX, type Identity, Lane, RequestScheduler } from './request-scheduler.ts'
import { RouterConnection } from './router-connection.ts'
import { ScriptSources } from './script-sources.ts'

/** How long a batch is retried. This covers an election and the replay of a large keyspace. */
const HOLD_MS = 10_000
/** A leader behind a network partition never responds, so a forwarded batch is sent again after this time. */
const ATTEMPT_MS = 2_000
const RETRY_MS = 20
/** The delay before requests are submitted again while the leader loads the Lua VM. */
const NO_PROGRESS_MS = 2
const TIMED_OUT: Rejected = { rejected: 'unavailable' }
const REJECTIONS = rejectionMessages('the keyspace', 'the keyspace has too many pending requests')
const ANONYMOUS_REQUEST = {
  principal: ANONYMOUS,
  clientHost: '',
  isAllowed: ALLOW_ALL_CHECK,
  isVisible: ALLOW_ALL_CHECK,
}

/** Sends requests that need no permission. */
const BROKER_IDENTITY: Identity = {
  caller: { name: '', clientHost: '', scope: [] },
  database: 0,
  isResp3: false,
  isRevoked: undefined,
  bytes: 0,
}

/** Why a batch has no replies. `isOutage` is true if the next batch would probably fail too. */
interface Failure {
  readonly kind: 'failure'
  readonly reason: string
  readonly isOutage: boolean
}

/**
 * Sends the requests of this broker's Redis clients to the keyspace's leader, one batch at a time. A batch is
 * retried across a failover, and the leader deduplicates it.
 */
export class KeyspaceRouter {
  readonly #port: KeyspacePort
  readonly #scripts = new ScriptSources()
  /** Created for the first connection, because the port has no environment before the service starts. */
  #queue: RequestScheduler | null = null
  #blocked: BlockedClients | null = null
  #sender = ''
  #sequence = 0
  #watchCount = 0
  #followsFailure = false
  #mayBeUnused = true
  #leaderId: string | null = null
  /** The scripts that a new leader must load before it runs further requests. */
  #scriptLoads: Pipeline[] = []

  constructor(port: KeyspacePort) {
    this.#port = port
  }

  /** The number of this broker's clients that wait in a blocking command. */
  get blockedCount(): number {
    return this.#blocked?.count ?? 0
  }

  connect(): RouterConnection {
    this.#queue ??= this.#start()
    return new RouterConnection(
      this.#queue,
      this.#scripts,
      this.#blocked!,
      () => `${this.#sender} ${this.#watchCount++}`,
    )
  }

  #start(): RequestScheduler {
    const environment = this.#port.environment!
    this.#sender = environment.randomBytes(9).toString('base64url')
    const queue: RequestScheduler = new RequestScheduler(environment, () => trigger.schedule())
    const trigger = new GroupCommitTrigger(environment, {
      countMax: BATCH_REQUESTS_MAX,
      count: () => queue.count(),
      commit: () => this.#commit(queue),
    })
    this.#blocked = new BlockedClients(this.#port, this.#sender, (request, respond) =>
      queue.add(new Lane(), { identity: BROKER_IDENTITY, request, bytes: 0, respond }),
    )
    return queue
  }

  async #commit(queue: RequestScheduler): Promise<number> {
    if (this.#scriptLoads.length > 0) await this.#loadScripts(queue)
    const turns = queue.select()
    if (turns.length === 0) return 0
    const pipelines = turns.map(({ pipeline }) => pipeline)
    const result = (this.#mayBeUnused && (await this.#readUnused(pipelines))) || (await this.#send(pipelines))
    if (result.kind === 'batch') return queue.complete(turns, result.replies, result.work, result.deferrals)
    // Clients retry LOADING and TRYAGAIN by themselves, which could run the command twice.
    const error = `-ERR ${result.reason}: the command may or may not have been applied\r\n`
    queue.complete(
      turns,
      pipelines.map(({ requests }) => requests.map(() => error)),
    )
    if (result.isOutage) queue.reject(notRunError(result.reason))
    return 0
  }

  async #loadScripts(queue: RequestScheduler): Promise<void> {
    while (this.#scriptLoads.length > 0) {
      const loads = this.#scriptLoads
      const result = await this.#send(loads)
      if (result.kind === 'failure') return queue.reject(notRunError(result.reason))
      // Another failover replaces the list.
      if (loads === this.#scriptLoads)
        this.#scriptLoads = loads.filter((_, index) => !result.replies[index]?.length)
    }
  }

  /** Serves reads without creating the keyspace's topic, if it does not exist and no ACLs must be checked. */
  async #readUnused(pipelines: readonly Pipeline[]): Promise<BatchResult | null> {
    const port = this.#port
    const hasAuthorizer = port.authorize(ANONYMOUS_REQUEST, []) !== undefined
    const result =
      !hasAuthorizer && (await port.isUnused()) ? readEmptyKeyspace(pipelines, port.environment!) : null
    this.#mayBeUnused = result !== null
    return result
  }

  /** Adds an attempt to `attempts`, where it stays if it times out. */
  #attempt(batch: Batch, attempts: Promise<KeyspaceReply>[]): Promise<KeyspaceReply> {
    const port = this.#port
    if (port.isLeaderFor(MACHINE_KEY)) {
      attempts.push(port.submit(MACHINE_KEY, batch))
      return attempts.at(-1)!
    }
    const packed = port.featureLevel < LARGE_VALUE_LEVEL ? packBatch(batch) : packStrings(packBatch(batch))
    attempts.push(port.submit(MACHINE_KEY, packed).then(unpackStrings))
    return withTimeout(port.environment!, ATTEMPT_MS, attempts.at(-1)!, TIMED_OUT)
  }

  async #send(pipelines: readonly Pipeline[]): Promise<BatchResult | Failure> {
    const port = this.#port
    const environment = port.environment!
    const deadlineMs = environment.monotonicMs() + HOLD_MS
    const sequence = ++this.#sequence
    const leaderId = this.#scripts.isEmpty ? null : this.#leaderId
    const attempts: Promise<KeyspaceReply>[] = []
    for (;;) {
      const batch: Batch = {
        kind: 'batch',
        sender: this.#sender,
        sequence,
        followsFailure: this.#followsFailure,
        leaderId,
        valueBytesMax: port.valueBytesMax,
        pipelines,
      }
      let result = await this.#attempt(batch, attempts)
      this.#followsFailure = isRejected(result)
      if (isRejected(result)) {
        const isLasting = result.rejected === 'truncated' || result.rejected === 'write-fenced'
        if (isLasting || port.isIsolated || environment.monotonicMs() >= deadlineMs)
          return { kind: 'failure', reason: REJECTIONS[result.rejected], isOutage: true }
        await sleep(environment, RETRY_MS)
        continue
      }
      // The leader keeps no large replies, but they may still be arriving. An attempt that changed nothing left no
      // receipt, so its replies count only if no later attempt ran.
      for (const attempt of attempts.toReversed())
        if (!isRejected(result) && result.kind === 'replies-lost')
          result = await withTimeout(environment, HOLD_MS, attempt, TIMED_OUT)
      if (isRejected(result) || result.kind !== 'batch')
        return { kind: 'failure', reason: "the reply of the keyspace's leader was lost", isOutage: false }
      if (result.leaderId !== this.#leaderId) this.#scriptLoads = this.#scripts.loads()
      else if (result.replies.every(({ length }) => length === 0)) await sleep(environment, NO_PROGRESS_MS)
      this.#leaderId = result.leaderId
      return result
    }
  }
}

function notRunError(reason: string): string {
  return `-ERR ${reason}: the command was not run\r\n`
}
