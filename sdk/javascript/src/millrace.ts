import { Counters } from './services/counters.ts'
import { Jobs, type QueueTypes, type UntypedQueues } from './services/jobs.ts'
import { Limits } from './services/limits.ts'
import { Locks } from './services/locks.ts'
import { createOutbox, type Outbox } from './services/outbox.ts'
import type { OutboxConnection } from './services/outbox-connection.ts'
import { Queues } from './services/queues.ts'
import { Records } from './services/records.ts'
import { Schedules } from './services/schedules.ts'
import { Webhooks } from './services/webhooks.ts'
import { type ClientRuntime, NODE_RUNTIME } from './transport/node-runtime.ts'
import {
  type MillraceOptions,
  rejectExtraOptions,
  rejectUnknownOptions,
  withEnvironment,
} from './transport/options.ts'
import { inOptionNames } from './transport/spelling.ts'
import { Transport } from './transport/transport.ts'

/**
 * A client for the built-in services of a Millrace cluster. Create one per process; it connects on first use.
 * Calls fail over between brokers, retry with idempotency keys, and reject with a `MillraceError`.
 *
 * `Types` declares the jobs of each queue, such as `{ mail: { payload: Mail; result: string } }`.
 */
export class Millrace<Types extends QueueTypes<Types> = UntypedQueues> {
  readonly limits: Limits
  readonly counters: Counters
  readonly locks: Locks
  readonly queues: Queues
  readonly jobs: Jobs<Types>
  readonly schedules: Schedules
  readonly webhooks: Webhooks
  readonly records: Records
  readonly #transport: Transport

  /** @throws InvalidRequestError if an option is invalid */
  constructor(
    options: MillraceOptions | string | readonly string[] = {},
    runtime: ClientRuntime = NODE_RUNTIME,
  ) {
    const settings: MillraceOptions =
      typeof options === 'string' || 'length' in options ? { url: options } : options
    rejectUnknownOptions(settings, [
      'url',
      'token',
      'username',
      'password',
      'tls',
      'requestTimeoutMs',
      'retryTimeoutMs',
      'checkTimeoutMs',
      'routing',
      'webSocket',
    ])
    if (settings.tls) rejectUnknownOptions(settings.tls, ['ca', 'cert', 'key', 'passphrase', 'servername'])
    // Options after a URL would be taken for the runtime.
    if (!runtime.setTimer) rejectExtraOptions([runtime])
    const transport = new Transport(withEnvironment(settings), runtime, { reword: inOptionNames })
    this.#transport = transport
    this.limits = new Limits(transport)
    this.counters = new Counters(transport)
    this.locks = new Locks(transport)
    this.queues = new Queues(transport)
    this.jobs = new Jobs(transport)
    this.schedules = new Schedules(transport)
    this.webhooks = new Webhooks(transport)
    this.records = new Records(transport)
  }

  /**
   * Returns calls that insert rows into the table `millrace.outbox`, in your PostgreSQL transaction. They contact no
   * broker and never commit. `millrace outbox relay` applies each committed row once. A call rejects if the
   * connection is not in a transaction.
   */
  outbox(connection: OutboxConnection, ...extra: []): Outbox<Types> {
    rejectExtraOptions(extra)
    return createOutbox(connection)
  }

  /**
   * Stops this client's workers and elections without a grace period, and closes the connections. To let running
   * jobs finish, call `worker.stop` first. Pending calls reject. Other locks count as lost, and expire.
   */
  async close(...extra: []): Promise<void> {
    rejectExtraOptions(extra)
    await Promise.all([...this.#transport.stoppers].map((stop) => stop()))
    this.#transport.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
