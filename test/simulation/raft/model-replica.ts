import type { RaftMessage } from '../../../src/raft/messages.ts'
import type { ReplicaId } from '../../../src/raft/model/replica-id.ts'
import { RaftGroup } from '../../../src/raft/raft-group.ts'
import type { ModelLog } from './model-log.ts'

/** Observes a replica after each call to its Raft core. */
export interface Observer {
  /** Called after the log changes of a call are applied. */
  decided(replica: ModelReplica, group: RaftGroup, previousRole: string): void
  sent(messages: readonly RaftMessage[]): void
  /** Whether a replica will never run again. */
  isPermanentlyLost?(replica: ReplicaId): boolean
}

/** Drives one Raft core on a model log: applies its changes, persists its state and sends its messages. */
export class ModelReplica {
  readonly id: ReplicaId
  readonly log: ModelLog
  /** The Raft core, or null if the process is down. */
  group: RaftGroup | null = null
  readonly #observer: Observer
  /** Callbacks that report a hard state as persisted once `requiredRecords` journal records are durable. */
  #pending: { readonly requiredRecords: number; readonly notify: () => void }[] = []

  constructor(id: ReplicaId, log: ModelLog, observer: Observer) {
    this.id = id
    this.log = log
    this.#observer = observer
    this.start()
  }

  start(): void {
    const isPermanentlyLost = (voter: ReplicaId): boolean =>
      this.#observer.isPermanentlyLost?.(voter) ?? false
    const { hardState } = this.log
    this.group = new RaftGroup({
      self: this.id,
      hardState,
      log: this.log,
      isPermanentlyRemoved: isPermanentlyLost,
      canCommit: () => true,
    })
  }

  /** Calls the core and processes its output until none remains. Does nothing if the process is down. */
  call(work: (group: RaftGroup) => void): void {
    const { group, log } = this
    if (group === null) return
    const previousRole = group.role
    work(group)
    const { changes = [], hardState = null, messages = [] } = group.takeReady() ?? {}
    for (const change of changes) log.change(change)
    this.#observer.decided(this, group, previousRole)
    if (hardState !== null) {
      log.saveHardState(hardState)
      const notify = (): void => this.call(() => group.onPersisted(hardState))
      this.#pending.push({ requiredRecords: log.recordCount, notify })
    }
    this.#observer.sent(messages)
    if (changes.length > 0) this.call(() => group.onLogProgress())
  }

  /** Makes the journal durable and notifies the core. */
  syncJournal(): void {
    if (this.group === null) return
    this.log.syncJournal()
    const pending = this.#pending
    this.#pending = []
    for (const { notify } of pending) notify()
    this.call((group) => group.onLogProgress())
  }

  /** Starts or completes a sync of the batch file. */
  syncFile(): void {
    if (this.group === null) return
    this.log.syncFile()
    this.call((group) => group.onLogProgress())
  }

  /** Syncs everything, including the writes that those syncs trigger. */
  sync(): void {
    for (let round = 0; round < 3; round++) {
      this.syncJournal()
      this.syncFile()
      this.syncFile()
    }
  }

  /**
   * Simulates a process crash or a power loss. The disk keeps all synced and some unsynced data, then loses
   * `lostFraction` of the batches.
   */
  crash(isPowerLoss: boolean, lostFraction: number): void {
    this.group = null
    this.#pending = []
    this.log.crash(isPowerLoss, lostFraction)
  }
}
