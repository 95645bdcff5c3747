import type { ReplicaId } from '../../src/base/replica-id.ts'
import { RaftGroup } from '../../src/raft/group.ts'
import type { Message } from '../../src/raft/messages.ts'
import type { ToyLog } from './toy-log.ts'

/** Is told what a replica does, after each call of its core. */
export interface Observer {
  /** `before`: its role until then. */
  decided(replica: ToyReplica, group: RaftGroup, before: string): void
  sent(messages: readonly Message[]): void
  /** Whether a replica will never run again. */
  isGone?(replica: ReplicaId): boolean
}

/** One replica: the core with a toy log, and what its owner owes it. */
export class ToyReplica {
  readonly id: ReplicaId
  readonly log: ToyLog
  /** null: its process is down. */
  group: RaftGroup | null = null
  readonly #observer: Observer
  /** Hard states that the core hears of when so many records of the journal are durable. */
  #pending: { readonly behind: number; readonly tell: () => void }[] = []

  constructor(id: ReplicaId, log: ToyLog, observer: Observer) {
    this.id = id
    this.log = log
    this.#observer = observer
    this.start()
  }

  start(): void {
    const isGone = (voter: ReplicaId): boolean => this.#observer.isGone?.(voter) ?? false
    const { hardState } = this.log
    this.group = new RaftGroup({ self: this.id, hardState, log: this.log, isGone, mayCommit: () => true })
  }

  /** Calls the core and does what it wants, until it wants nothing more. A process that is down hears nothing. */
  call(work: (group: RaftGroup) => void): void {
    const { group, log } = this
    if (group === null) return
    const before = group.role
    work(group)
    const { changes = [], hardState = null, messages = [] } = group.take() ?? {}
    for (const change of changes) log.change(change)
    this.#observer.decided(this, group, before)
    if (hardState !== null) {
      log.saveHardState(hardState)
      const tell = (): void => this.call(() => group.persisted(hardState))
      this.#pending.push({ behind: log.recordCount, tell })
    }
    this.#observer.sent(messages)
    if (changes.length > 0) this.call(() => group.progressed())
  }

  /** Everything that the journal was told is on stable storage. */
  syncJournal(): void {
    if (this.group === null) return
    this.log.syncJournal()
    const pending = this.#pending
    this.#pending = []
    for (const { tell } of pending) tell()
    this.call((group) => group.progressed())
  }

  /** A sync of the batches begins, or ends. */
  syncFile(): void {
    if (this.group === null) return
    this.log.syncFile()
    this.call((group) => group.progressed())
  }

  /** Its disk has everything, also what it writes on hearing so. */
  sync(): void {
    for (let round = 0; round < 3; round++) {
      this.syncJournal()
      this.syncFile()
      this.syncFile()
    }
  }

  /** See ToyLog.crash. */
  crash(isPowerCut: boolean, lost: number): void {
    this.group = null
    this.#pending = []
    this.log.crash(isPowerCut, lost)
  }
}
