import type { Environment } from '../../base/environment.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import type { Keyring } from '../../base/keyring.ts'
import type { Logger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Refused } from '../answers.ts'
import type { GuardedLookups } from './guarded-topics.ts'
import type { ServiceAccess } from './service-access.ts'
import type { SourceTopics } from './source-topics.ts'

/** The surroundings of a worker. */
export interface WorkerSurroundings<Command, Reply> {
  /** Has a command decided by the machine whose worker it is. The state has changed when this returns; resolves when that is committed. */
  submit(command: Command): Promise<Reply | Refused>
  /** The topics that have filled their share of the machine's outbox. Hold back records for them. */
  saturatedTopics(): ReadonlySet<Uuid>
  /** Whether a user has filled its share of the outbox. Hold back that user's records. */
  isOutboxFull(user: string | undefined): boolean
  readonly sourceTopics: SourceTopics
  readonly lookups: GuardedLookups
  readonly access: Pick<ServiceAccess, 'version' | 'denialOf' | 'mayWrite'>
  readonly sender: HttpSender
  readonly keyring: Keyring
  readonly environment: Environment
  readonly logger: Logger
}

/** The work on the outside that one machine asks for, on the broker that leads it. */
export interface SystemWorker {
  /** The machine is led no more: nothing is begun from now on, and what is under way counts for nobody. */
  close(): void
}
