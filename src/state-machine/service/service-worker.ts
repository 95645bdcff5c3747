import type { Environment } from '../../base/environment.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import type { Logger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Keyring } from '../../model/security/keyring.ts'
import type { AuthorizedLookups } from './input/authorized-topics.ts'
import type { SourceTopics } from './input/source-topics.ts'
import type { ServiceAccess } from './service-access.ts'
import type { SourceRecord } from './service-machine.ts'

/** The dependencies that the host provides to a service's background worker. */
export interface WorkerContext<Command, Reply> {
  /**
   * Submits a command to the worker's own state machine, which decides and applies it synchronously.
   * `decided` is the uncommitted reply, or undefined if the command did not run or its reply is deferred.
   * `committed` resolves when the change is committed or its outcome is unknown.
   */
  submit(command: Command): { readonly decided: Reply | undefined; readonly committed: Promise<unknown> }
  /**
   * Returns the topics that have filled their share of the output buffer. The worker should hold back records for
   * them.
   */
  saturatedTopics(): ReadonlySet<Uuid>
  /**
   * Returns true if a user has filled its share of the output buffer. The worker should hold back that user's
   * records.
   */
  isOutputFull(user: string | undefined): boolean
  /** Returns true if a record that the worker has read is covered by an erasure request. It must not be sent. */
  readonly isErased?: ((record: SourceRecord) => boolean) | undefined
  readonly sourceTopics: SourceTopics
  readonly lookups: AuthorizedLookups
  readonly access: Pick<ServiceAccess, 'version' | 'denialOf' | 'mayWrite'>
  readonly sender: HttpSender
  readonly keyring: Keyring
  readonly environment: Environment
  readonly logger: Logger
}

/**
 * Performs the background I/O of one service partition, such as webhook requests, while this broker leads the
 * partition.
 */
export interface ServiceWorker {
  /**
   * Stops the worker when its state machine is unloaded. No new work may start, and the results of work in
   * flight are ignored.
   */
  close(): void
}
