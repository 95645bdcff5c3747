import { ByteAccount } from '../../base/byte-account.ts'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Refused } from '../../machine/answers.ts'
import { MachineHost } from '../../machine/host.ts'
import type { InternalTopic } from '../../machine/internal-topic.ts'
import type { Refusal } from '../../machine/machine.ts'
import type { ErrorName } from '../../protocol/error-codes.ts'
import type { KnownTopics } from './known-topics.ts'
import { Completions, type MarkerTargets } from './transactions/completions.ts'
import { transactionCodec } from './transactions/transaction-codec.ts'
import type { TransactionConfig } from './transactions/transaction-config.ts'
import type { AdmittedWrite, TransactionGate, TransactionWrite } from './transactions/transaction-gate.ts'
import { TransactionMachine } from './transactions/transaction-machine.ts'
import type {
  CompletionEffect,
  EndCommand,
  EndReply,
  InitCommand,
  InitReply,
  ListCommand,
  ListedTransaction,
  TransactionCommand,
  TransactionEvent,
  TransactionRecord,
  TransactionReply,
  TransactionRequests,
} from './transactions/transaction-types.ts'

interface TransactionCoordinatorOptions {
  readonly topic: InternalTopic
  readonly targets: MarkerTargets
  readonly topics: KnownTopics & { readonly hasId: (topicId: Uuid) => boolean }
  readonly config: TransactionConfig
  readonly environment: Environment
  readonly logger: Logger
  /** transaction.partition.verification.enable: older clients' writes are checked against their transaction. */
  readonly verifies: () => boolean
  /** Largest batch of the transaction topic. */
  readonly batchBytesMax: number
  /** A producer id that nobody has, or null where there is none now. */
  readonly nextProducerId: () => Promise<number | null>
}

/** The transaction version of clients whose writes add their partition (KIP-890): they have an epoch for each transaction. */
const VERSION_OF_ADDING_CLIENTS = 2

const REFUSAL_ERRORS: { readonly [Reason in Refusal]: ErrorName } = {
  loading: 'COORDINATOR_LOAD_IN_PROGRESS',
  'not-leader': 'NOT_COORDINATOR',
  unavailable: 'COORDINATOR_NOT_AVAILABLE',
  overloaded: 'COORDINATOR_NOT_AVAILABLE',
  truncated: 'COORDINATOR_NOT_AVAILABLE',
}

/** The transaction coordinator, for the partitions of __transaction_state that this broker leads: one machine each. */
export class TransactionCoordinator implements TransactionGate {
  readonly #options: TransactionCoordinatorOptions
  readonly host: MachineHost<
    TransactionCommand,
    TransactionEvent,
    TransactionReply,
    CompletionEffect,
    TransactionMachine
  >
  /** The memory account of all transactional ids, whichever partition they are in. */
  readonly memory: ByteAccount

  constructor(options: TransactionCoordinatorOptions) {
    const { topic, config, environment, logger, batchBytesMax, targets, topics } = options
    this.#options = options
    this.memory = new ByteAccount(config.memoryBytesMax)
    this.host = new MachineHost({
      name: 'transaction coordinator',
      topic,
      codec: transactionCodec,
      environment,
      logger,
      batchBytesMax,
      begin: (coordinatorEpoch, { submit }) => {
        const machine = new TransactionMachine(config, this.memory, topics.hasId)
        const finished = (effect: CompletionEffect) => tellFinished(effect, submit)
        const completions = new Completions({
          targets,
          topics,
          environment,
          logger,
          coordinatorEpoch,
          finished,
        })
        const close = (): void => {
          completions.close()
          machine.close()
        }
        const onEffect = (effect: CompletionEffect) =>
          completions.begin(effect, machine.needsBarrier(effect.transactionalId))
        return { machine, onEffect, close }
      },
    })
  }

  /** The records of all transactional ids of the partitions led here: to be looked at within the turn. */
  *records(): Iterable<TransactionRecord> {
    for (const machine of this.host.machines()) yield* machine.records.values()
  }

  /** Decides a command for one id. */
  async submit<Kind extends keyof TransactionRequests>(
    command: TransactionRequests[Kind]['command'],
  ): Promise<TransactionRequests[Kind]['reply'] | Refused> {
    const reply = await this.host.submit(command.transactionalId, command)
    return reply as TransactionRequests[Kind]['reply'] | Refused
  }

  /** InitProducerId, with a new producer id where the epochs of the old one are used up. */
  async init(command: Omit<InitCommand, 'freshProducerId'>): Promise<InitReply | Refused> {
    const reply = await this.submit<'init'>({ ...command, freshProducerId: null })
    if ('refused' in reply || reply.kind === 'init') return reply
    const freshProducerId = await this.#options.nextProducerId()
    if (freshProducerId === null) return { refused: 'unavailable' }
    const second = await this.submit<'init'>({ ...command, freshProducerId })
    return 'refused' in second || second.kind === 'init' ? second : { refused: 'unavailable' }
  }

  /** EndTxn, as `init`. */
  async end(command: Omit<EndCommand, 'freshProducerId'>): Promise<EndReply | Refused> {
    const reply = await this.submit<'end'>({ ...command, freshProducerId: null })
    if ('refused' in reply || reply.kind === 'end') return reply
    const freshProducerId = await this.#options.nextProducerId()
    if (freshProducerId === null) return { refused: 'unavailable' }
    const second = await this.submit<'end'>({ ...command, freshProducerId })
    return 'refused' in second || second.kind === 'end' ? second : { refused: 'unavailable' }
  }

  async admit(write: TransactionWrite): Promise<AdmittedWrite> {
    const { transactionalId, producerId, producerEpoch, partitions, topicIds } = write
    if (transactionalId === '') return { error: 'INVALID_REQUEST', missing: [] }
    const command = { transactionalId, producerId, producerEpoch, partitions, topicIds }
    if (write.adds) {
      const reply = await this.submit<'add-partitions'>({
        kind: 'add-partitions',
        clientVersion: VERSION_OF_ADDING_CLIENTS,
        ...command,
      })
      return { error: 'refused' in reply ? REFUSAL_ERRORS[reply.refused] : reply.error, missing: [] }
    }
    if (!this.#options.verifies()) return { error: 'NONE', missing: [] }
    const reply = await this.submit<'verify-partitions'>({ kind: 'verify-partitions', ...command })
    return 'refused' in reply ? { error: REFUSAL_ERRORS[reply.refused], missing: [] } : reply
  }

  /** The ids of every partition led here, in turns of the event loop; refused where one of them can't say. */
  async list(filter: Omit<ListCommand, 'kind'>): Promise<readonly ListedTransaction[] | Refused> {
    const replies = await this.host.submitToAll({ kind: 'list', ...filter })
    if ('refused' in replies) return replies
    const transactions: ListedTransaction[] = []
    for (const reply of replies)
      if (reply.kind === 'list') for (const one of reply.transactions) transactions.push(one)
    return transactions
  }
}

/** Resolves to whether nothing is left to be said: the machine knows, or is not asked any more. */
async function tellFinished(
  { transactionalId, producerId, producerEpoch }: CompletionEffect,
  submit: (command: TransactionCommand) => Promise<TransactionReply | Refused>,
): Promise<boolean> {
  const reply = await submit({ kind: 'markers-written', transactionalId, producerId, producerEpoch })
  return !('refused' in reply) || reply.refused === 'not-leader'
}
