import { sleep, withTimeout } from '../../../base/timing.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import { ALLOW_ALL_CHECK } from '../../../model/security/permissions.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { type BatchOutcome, Lane, type Turn } from '../../../state-machine/service/request-queue.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'
import { BlockedClients } from '../blocking/blocked-clients.ts'
import {
  type Batch,
  type BatchResult,
  type KeyspacePort,
  type KeyspaceReply,
  MACHINE_KEY,
  type Pipeline,
  type Request,
} from '../state/keyspace-command.ts'
import { readEmptyKeyspace } from '../state/read-empty-keyspace.ts'
import { type Client, type Identity, type Router, RouterConnection } from './router-connection.ts'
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
  user: '',
  caller: { name: '', clientHost: '', scope: [] },
  database: 0,
  isResp3: false,
}

/** Why a batch has no replies. `isOutage` is true if the next batch would probably fail too. */
interface Failure {
  readonly kind: 'failure'
  readonly reason: string
  readonly isOutage: boolean
}

/**
 * Sends the batches of this broker's Redis clients from the partition's queue to the keyspace's leader. A batch is
 * retried across a failover, and the leader deduplicates it.
 */
export class KeyspaceRouter implements Router {
  readonly discarded = {
    closed: notRunError('the connection is closed'),
    revoked: '-NOAUTH the credentials expired or were revoked: the command was not run\r\n',
  }
  readonly port: KeyspacePort
  readonly scripts = new ScriptSources()
  /** Created for the first connection, because the port has no environment before the service starts. */
  blocked!: BlockedClients
  #sender = ''
  #sequence = 0
  #watchCount = 0
  #followsFailure = false
  #mayBeUnused = true
  #leaderId: string | null = null
  /** The scripts that a new leader must load before it runs further requests. */
  #scriptLoads: Pipeline[] = []

  constructor(port: KeyspacePort) {
    this.port = port
  }

  connect(client: Client): RouterConnection {
    if (this.#sender === '') {
      this.#sender = this.port.environment!.randomBytes(9).toString('base64url')
      this.blocked = new BlockedClients(this.port, this.#sender, (request, respond) =>
        this.port.queueOf(0).add(new Lane(this), BROKER_IDENTITY, request, 0, respond),
      )
    }
    return new RouterConnection(this, client)
  }

  /** The number of this broker's clients that wait in a blocking command. */
  get blockedCount(): number {
    return this.#sender === '' ? 0 : this.blocked.count
  }

  newWatchId(): string {
    return `${this.#sender} ${this.#watchCount++}`
  }

  async send(turns: readonly Turn<Request, Identity>[]): Promise<BatchOutcome<ByteString>> {
    if (this.#scriptLoads.length > 0) {
      const failure = await this.#loadScripts()
      // The queue selects the turns again, because a credential may have been revoked meanwhile.
      return failure === null ? { replies: [] } : { replies: [], outage: notRunError(failure.reason) }
    }
    const pipelines = turns.map(pipelineOf)
    const result = (this.#mayBeUnused && (await this.#readUnused(pipelines))) || (await this.#send(pipelines))
    if (result.kind === 'batch') return result
    // Clients retry LOADING and TRYAGAIN by themselves, which could run the command twice.
    const error = `-ERR ${result.reason}: the command may or may not have been applied\r\n`
    const replies = turns.map(({ requests }) => requests.map(() => error))
    return result.isOutage ? { replies, outage: notRunError(result.reason) } : { replies }
  }

  async #loadScripts(): Promise<Failure | null> {
    while (this.#scriptLoads.length > 0) {
      const loads = this.#scriptLoads
      const result = await this.#send(loads)
      if (result.kind === 'failure') return result
      // Another failover replaces the list.
      if (loads === this.#scriptLoads)
        this.#scriptLoads = loads.filter((_, index) => !result.replies[index]?.length)
    }
    return null
  }

  /** Serves reads without creating the keyspace's topic, if it does not exist and no ACLs must be checked. */
  async #readUnused(pipelines: readonly Pipeline[]): Promise<BatchResult | null> {
    const port = this.port
    const hasAuthorizer = port.authorize(ANONYMOUS_REQUEST, []) !== undefined
    const result =
      !hasAuthorizer && (await port.isUnused()) ? readEmptyKeyspace(pipelines, port.environment!) : null
    this.#mayBeUnused = result !== null
    return result
  }

  async #send(pipelines: readonly Pipeline[]): Promise<BatchResult | Failure> {
    const port = this.port
    const environment = port.environment!
    const deadlineMs = environment.monotonicMs() + HOLD_MS
    const sequence = ++this.#sequence
    const leaderId = this.scripts.isEmpty ? null : this.#leaderId
    // An attempt that times out stays in this list.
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
      const reply = port.submit(MACHINE_KEY, batch)
      attempts.push(reply)
      let result = await (port.isLeaderFor(MACHINE_KEY)
        ? reply
        : withTimeout(environment, ATTEMPT_MS, reply, TIMED_OUT))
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
      if (result.leaderId !== this.#leaderId) this.#scriptLoads = this.scripts.loads()
      else if (result.replies.every(({ length }) => length === 0)) await sleep(environment, NO_PROGRESS_MS)
      this.#leaderId = result.leaderId
      return result
    }
  }
}

function pipelineOf({ origin, requests, isDeferred }: Turn<Request, Identity>): Pipeline {
  const { caller, database, isResp3, aclVersion } = origin
  const pipeline = { caller, database, isResp3, aclVersion, requests }
  return isDeferred ? { ...pipeline, isDeferred } : pipeline
}

function notRunError(reason: string): string {
  return `-ERR ${reason}: the command was not run\r\n`
}
