import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { fixedLimits, MemoryPool } from '../../base/memory-pool.ts'
import type { Uuid } from '../../base/uuid.ts'
import { tagOfUser } from '../../model/security/producer-tags.ts'
import type { ErrorName } from '../../protocol/error-codes.ts'
import type { InternalTopic } from '../../state-machine/internal-topic.ts'
import { MachineHost } from '../../state-machine/machine-host.ts'
import type { Rejected } from '../../state-machine/pending-requests.ts'
import type { Rejection } from '../../state-machine/state-machine.ts'
import type { KnownTopics } from './known-topics.ts'
import { transactionCodec } from './transactions/transaction-codec.ts'
import type { TransactionConfig } from './transactions/transaction-config.ts'
import { TransactionMachine } from './transactions/transaction-machine.ts'
import { type MarkerTargets, TransactionMarkerSender } from './transactions/transaction-marker-sender.ts'
import {
  type CompletionEffect,
  type EndCommand,
  EPOCH_PER_TRANSACTION_SINCE,
  type InitCommand,
  type ListCommand,
  type ListedTransaction,
  type TransactionCommand,
  type TransactionEvent,
  type TransactionRecord,
  type TransactionReply,
  type TransactionReplyTo,
} from './transactions/transaction-types.ts'
import type {
  TransactionAdmissionRequest,
  TransactionAdmissionResult,
  TransactionVerifier,
} from './transactions/transaction-verifier.ts'

interface TransactionCoordinatorOptions {
  readonly topic: InternalTopic
  readonly targets: MarkerTargets
  readonly topics: KnownTopics & { readonly hasId: (topicId: Uuid) => boolean }
  readonly config: TransactionConfig
  readonly environment: Environment
  readonly logger: Logger
  /**
   * Returns `transaction.partition.verification.enable`: whether writes from older clients are verified
   * against their transaction.
   */
  readonly isVerificationEnabled: () => boolean
  /** The maximum size of a record batch in `__transaction_state`. */
  readonly batchBytesMax: number
  /** Allocates an unused producer ID with a user's tag. Resolves to null if none is available now. */
  readonly nextProducerId: (tag: number) => Promise<number | null>
}

/**
 * The error for each reason why a coordinator did not process a command, or lost its reply. All are retriable,
 * except that of a fenced cluster.
 */
export const COORDINATOR_ERRORS: { readonly [Reason in Rejection]: ErrorName } = {
  loading: 'COORDINATOR_LOAD_IN_PROGRESS',
  'not-leader': 'NOT_COORDINATOR',
  unavailable: 'COORDINATOR_NOT_AVAILABLE',
  overloaded: 'COORDINATOR_NOT_AVAILABLE',
  truncated: 'COORDINATOR_NOT_AVAILABLE',
  'write-fenced': 'POLICY_VIOLATION',
}

/**
 * The transaction coordinator. Runs one state machine for each `__transaction_state` partition that this
 * broker leads.
 */
export class TransactionCoordinator implements TransactionVerifier {
  readonly #options: TransactionCoordinatorOptions
  readonly host: MachineHost<
    TransactionCommand,
    TransactionEvent,
    TransactionReply,
    CompletionEffect,
    TransactionMachine
  >
  /** Tracks the memory used by all transactional IDs on this broker. */
  readonly memory: MemoryPool

  constructor(options: TransactionCoordinatorOptions) {
    const { topic, config, environment, logger, batchBytesMax, topics } = options
    this.#options = options
    this.memory = new MemoryPool(fixedLimits(config.memoryBytesMax, config.userMemoryPercent))
    this.host = new MachineHost({
      name: 'transaction coordinator',
      topic,
      codec: transactionCodec,
      environment,
      logger,
      batchBytesMax,
      createMachine: (leaderEpoch, { submit }) => {
        // Raft terms start at 1. Coordinator epochs start at 0 as in Kafka, where tools default to that value.
        const coordinatorEpoch = leaderEpoch - 1
        const machine = new TransactionMachine(config, this.memory, topics.hasId)
        const onMarkersWritten = (effect: CompletionEffect) => reportMarkersWritten(effect, submit)
        const markerSender = new TransactionMarkerSender({ ...options, coordinatorEpoch, onMarkersWritten })
        const close = (): void => {
          markerSender.close()
          machine.close()
        }
        const onEffect = (effect: CompletionEffect) =>
          markerSender.send(effect, machine.needsBarrier(effect.transactionalId))
        return { machine, onEffect, close }
      },
    })
  }

  /**
   * Yields the state of every transactional ID that this broker coordinates. Iterate synchronously: the state
   * is live.
   */
  *records(): Iterable<TransactionRecord> {
    for (const machine of this.host.machines()) yield* machine.records.values()
  }

  /**
   * Submits a command to the state machine that owns its transactional ID. Allocates a producer ID if the
   * transactional ID is new or its epochs are exhausted.
   */
  async submit<Kind extends TransactionCommand['kind']>(
    command: TransactionCommand & { readonly kind: Kind; readonly transactionalId: string },
  ): Promise<TransactionReplyTo<Kind> | Rejected> {
    const { transactionalId } = command
    let reply = await this.host.submit(transactionalId, command)
    if (needsProducerId(reply)) {
      const request = command as InitCommand | EndCommand
      const freshProducerId = await this.#options.nextProducerId(tagOfUser(request.user))
      if (freshProducerId === null) return { rejected: 'unavailable' }
      reply = await this.host.submit(transactionalId, { ...request, freshProducerId })
    }
    return needsProducerId(reply)
      ? { rejected: 'unavailable' }
      : (reply as TransactionReplyTo<Kind> | Rejected)
  }

  async admit(write: TransactionAdmissionRequest): Promise<TransactionAdmissionResult> {
    const { transactionalId, producerId, producerEpoch, partitions, topicIds } = write
    if (transactionalId === '') return { error: 'INVALID_REQUEST', missing: [] }
    const command = { transactionalId, producerId, producerEpoch, partitions, topicIds }
    if (write.addsPartitions) {
      const reply = await this.submit({
        kind: 'add-partitions',
        clientVersion: EPOCH_PER_TRANSACTION_SINCE,
        ...command,
      })
      return { error: 'rejected' in reply ? COORDINATOR_ERRORS[reply.rejected] : reply.error, missing: [] }
    }
    if (!this.#options.isVerificationEnabled()) return { error: 'NONE', missing: [] }
    const reply = await this.submit({ kind: 'verify-partitions', ...command })
    return 'rejected' in reply ? { error: COORDINATOR_ERRORS[reply.rejected], missing: [] } : reply
  }

  /**
   * Lists the matching transactions of all partitions that this broker leads, yielding to the event loop as
   * it goes. Returns a rejection if any partition cannot respond.
   */
  async list(filter: Omit<ListCommand, 'kind'>): Promise<readonly ListedTransaction[] | Rejected> {
    const replies = await this.host.submitToAll({ kind: 'list', ...filter })
    if ('rejected' in replies) return replies
    return replies.flatMap((reply) => (reply.kind === 'list' ? reply.transactions : []))
  }
}

/**
 * Notifies the state machine that all markers of a transaction are written. Resolves to false if the call
 * must be retried, and to true if it succeeded or this broker is no longer the coordinator.
 */
async function reportMarkersWritten(
  { transactionalId, producerId, producerEpoch }: CompletionEffect,
  submit: (command: TransactionCommand) => Promise<TransactionReply | Rejected>,
): Promise<boolean> {
  const reply = await submit({ kind: 'markers-written', transactionalId, producerId, producerEpoch })
  return !('rejected' in reply) || reply.rejected === 'not-leader'
}

function needsProducerId(reply: TransactionReply | Rejected): boolean {
  return 'kind' in reply && reply.kind === 'needs-producer-id'
}
