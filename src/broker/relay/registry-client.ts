import { hash } from 'node:crypto'
import { getOrCreate } from '../../base/collections.ts'
import { defineProblems, failWith } from '../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import {
  type EvictionCandidate,
  type OutboxCommand,
  type OutboxQuery,
  type OutboxRejection,
  type OutboxReplies,
  ROW_HASH_BYTES,
} from '../../model/broker/outboxes.ts'
import { isRejected, type Rejected } from '../../state-machine/pending-requests.ts'
import { type BuiltInService, loadEndpoints } from '../../state-machine/service/define-service.ts'
import { rejectionMessages } from '../../state-machine/service/requests/rejection-messages.ts'
import type {
  RelayCommand,
  RelayPort,
  RowResults,
} from '../../state-machine/service/requests/relayed-rows.ts'
import type { RowTargets } from './row-validator.ts'

const UNAVAILABLE = rejectionMessages('outbox rows', 'a service that applies outbox rows is overloaded')
/** One request evicts at most this many outboxes. The relay's next request continues. */
const EVICTIONS_MAX = 50

export const relayProblem = defineProblems({
  'outbox-not-found': { status: 404, title: 'The outbox does not exist' },
  'outbox-active': { status: 409, title: 'The outbox has an active relay' },
  'outbox-batch-closed': { status: 409, title: 'The outbox batch is closed' },
  'outbox-batch-superseded': { status: 409, title: 'The outbox has a later batch' },
  'outbox-other-cluster': { status: 409, title: 'The outbox belongs to another cluster' },
  'not-ready': { status: 503, title: 'Outbox rows cannot be applied now' },
})

type PartitionCommand = Omit<RelayCommand, 'kind' | 'principal'>

/**
 * Sends one request's commands to the outbox registry and to the partitions that apply rows. If the user's memory is
 * full, it evicts that user's outboxes that have no active relay, oldest first. Every method throws a ProblemError.
 */
export class RegistryClient {
  /** The port of the relay service. */
  readonly port: RowTargets['records']
  readonly #services: readonly BuiltInService[]
  readonly #request: HttpRequest
  /** Partitions that are full at the same time share the eviction of an outbox. */
  readonly #evictions = new Map<string, Promise<boolean>>()

  constructor(services: readonly BuiltInService[], request: HttpRequest) {
    this.port = services.find(isRelayService)!.port as RowTargets['records']
    this.#services = services
    this.#request = request
  }

  submit<Command extends OutboxCommand>(command: Command): Promise<OutboxReplies[Command['kind']]> {
    return this.#send(command, () => this.#submit(command))
  }

  async query<Query extends OutboxQuery>(query: Query): Promise<OutboxReplies[Query['kind']]> {
    const { port } = this
    // A read must not create the service's topic.
    const unused = 'outbox' in query ? { batchError: 'unknown' } : []
    const isUnused = await port.isUnused()
    return this.#send(query, async () => (isUnused ? unused : port.query(0, query, this.#request)))
  }

  relay(port: RelayPort, partition: number, command: PartitionCommand): Promise<RowResults> {
    const principal = this.#request.principal.name
    return this.#send(command, () => port.relay(partition, { kind: 'relay', principal, ...command }))
  }

  /** Closes a batch in every partition that could apply a row, and returns the IDs of the applied rows. */
  async closeEverywhere(batch: Omit<PartitionCommand, 'rows'>): Promise<string[]> {
    const ports = [this.port, ...(await loadEndpoints(this.#services, 'rowKinds')).map(({ port }) => port)]
    const results = await Promise.all(
      ports.flatMap((port) => port.allPartitions.map((at) => this.relay(port, at, { ...batch, rows: [] }))),
    )
    return results.flatMap(({ applied }) => applied)
  }

  /**
   * Deletes an outbox that has no active relay. The registry is first, so that no relay trusts a partition whose
   * receipts are gone. If a partition keeps them after a failure, it has them evicted when it needs the memory.
   */
  async delete(outbox: string): Promise<OutboxReplies['delete']> {
    const deleted = await this.submit({ kind: 'delete', outbox })
    await this.closeEverywhere({ outbox, batch: deleted.batch ?? 0, isDeletion: true })
    return deleted
  }

  #submit(command: OutboxCommand) {
    return this.port.submit(0, command, { principal: this.#request.principal })
  }

  async #send<Reply>(subject: object, send: () => Promise<unknown>): Promise<Reply> {
    for (let attempt = 0; ; attempt++) {
      const reply = available((await send()) as Reply & object)
      if (!('batchError' in reply)) return reply
      const rejection = reply as OutboxRejection
      // A report only informs operators, so it must not stop another outbox.
      const mayEvict = attempt < EVICTIONS_MAX && !('report' in subject)
      if (!(mayEvict && rejection.batchError === 'full' && (await this.#evictOne(rejection.candidates))))
        fail(rejection, subject)
    }
  }

  async #evictOne(candidates: readonly EvictionCandidate[]): Promise<boolean> {
    for (const candidate of candidates)
      if (await getOrCreate(this.#evictions, candidate.outbox, () => this.#evict(candidate))) return true
    return false
  }

  async #evict({ outbox, batch }: EvictionCandidate): Promise<boolean> {
    const reply = available(await this.#submit({ kind: 'delete', outbox }))
    if ('batchError' in reply && reply.batchError === 'active') return false
    await this.closeEverywhere({
      outbox,
      batch: ('batch' in reply && reply.batch) || batch,
      isDeletion: true,
    })
    return true
  }
}

export function isRelayService({ name }: BuiltInService): boolean {
  return name === 'relay'
}

/** Returns the hashes by which the registry remembers rows, one after the other. */
export function hashRowIds(ids: readonly string[]): Buffer {
  const hashes = Buffer.alloc(ids.length * ROW_HASH_BYTES)
  for (const [index, id] of ids.entries())
    hashes.write(hash('sha256', id, 'binary'), index * ROW_HASH_BYTES, ROW_HASH_BYTES, 'latin1')
  return hashes
}

function available<Reply>(reply: Reply | Rejected): Reply {
  return isRejected(reply) ? failWith(relayProblem('not-ready', UNAVAILABLE[reply.rejected])) : reply
}

function fail(rejection: OutboxRejection, { outbox, batch }: { outbox?: string; batch?: number }): never {
  if (rejection.batchError === 'full')
    failWith(relayProblem('not-ready', `cannot store the state of ${outbox}: ${rejection.limit}`))
  const problems = {
    unknown: ['outbox-not-found', `${outbox} does not exist in this cluster`],
    active: [
      'outbox-active',
      `${outbox} has an active relay: stop the relay first. It counts as active for 15 s after its last contact`,
    ],
    closed: ['outbox-batch-closed', `batch ${batch} of ${outbox} is closed, or was sent twice`],
    superseded: ['outbox-batch-superseded', `batch ${batch} of ${outbox} is older than the latest`],
  } as const
  const [type, detail] = problems[rejection.batchError]
  return failWith(relayProblem(type, detail))
}
