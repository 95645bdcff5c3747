import type { ByteAccount } from '../../../../base/byte-account.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import type { ErrorName } from '../../../../protocol/error-codes.ts'
import { type Targets, WorkMeter } from '../assignors/assignor.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import { checkGroupMemory } from '../group-memory.ts'
import { assignmentBytes, type HeartbeatMember, recordWork } from './member.ts'
import { isSamePartitions, NO_PARTITIONS } from './partitions.ts'
import type { GroupRecords, RecordType } from './record-type.ts'

const TIMER = 'target'
/** The number of steps that run inside the heartbeat that starts a computation. */
const INLINE_STEPS_MAX = 4
const RETRY_MS = 1_000

interface AssignableGroup {
  readonly id: string
  readonly type: { readonly records: GroupRecords }
  readonly epoch: number
  readonly assignmentEpoch: number
  readonly members: ReadonlyMap<string, HeartbeatMember>
  readonly staticMembers: ReadonlyMap<string, HeartbeatMember>
  readonly memory: ByteAccount
  isAssignmentDue(decision: GroupDecisionBuilder): boolean
  confirmCatalog(decision: GroupDecisionBuilder): boolean
  snapshotMembers(): HeartbeatMember[]
  assign(members: readonly HeartbeatMember[], decision: GroupDecisionBuilder): Steps<Targets>
  write<State>(
    record: RecordType<State>,
    subkey: string | null,
    state: State,
    decision: GroupDecisionBuilder,
  ): void
}

/**
 * Computes and writes the target assignment of one group. A small target is complete within the heartbeat that
 * starts it, and a large one continues in timer steps. The assignment epoch is written last, so a new
 * coordinator repeats an interrupted computation. A partly written target is safe, because reconciliation checks
 * the ownership of each partition.
 */
export class TargetUpdater {
  /** Whether the latest computation was too large to finish in the heartbeat that started it. */
  wasDeferred = false
  readonly #group: AssignableGroup
  #steps: Steps<void> | null = null
  /** The decision of the step that is running. */
  #decision: GroupDecisionBuilder | null = null
  #retryMs = Number.NEGATIVE_INFINITY
  #failure: { readonly epoch: number; readonly error: ErrorName } | null = null

  constructor(group: AssignableGroup) {
    this.#group = group
  }

  /** The memory limit that the target of the current group epoch exceeded, or NONE. */
  get error(): ErrorName {
    return this.#failure?.epoch === this.#group.epoch ? this.#failure.error : 'NONE'
  }

  get isRunning(): boolean {
    return this.#steps !== null
  }

  /** Starts a computation if the target is outdated and the assignment interval has passed. */
  update(decision: GroupDecisionBuilder): void {
    const group = this.#group
    if (
      group.epoch <= group.assignmentEpoch ||
      this.isRunning ||
      decision.context.monotonicMs < this.#retryMs
    )
      return
    if (!group.isAssignmentDue(decision) || !group.confirmCatalog(decision)) return
    this.#steps = this.#computeAndWrite()
    this.#run(INLINE_STEPS_MAX, decision)
    this.wasDeferred = this.isRunning
  }

  cancel(decision: GroupDecisionBuilder): void {
    decision.clearTimer(`${TIMER}/${this.#group.id}`)
  }

  #run(stepCount: number, decision: GroupDecisionBuilder): void {
    this.#decision = decision
    for (let step = 0; step < stepCount; step++) if (this.#steps?.next().done) this.#steps = null
    this.#decision = null
    if (this.isRunning) decision.schedule(TIMER, this.#group.id, 0, (next) => this.#run(2, next))
  }

  *#computeAndWrite(): Steps<void> {
    const group = this.#group
    const { records } = group.type
    const assignmentEpoch = group.epoch
    const members = group.snapshotMembers()
    const work = new WorkMeter()
    const targets = yield* group.assign(members, this.#decision!)
    for (const { id, metadata } of members) {
      // A static member can be replaced between steps, which does not raise the group epoch.
      const successor = metadata.instanceId ? group.staticMembers.get(metadata.instanceId) : undefined
      const member = successor ?? group.members.get(id)
      const target = targets.get(id) ?? NO_PARTITIONS
      if (member === undefined || member.target === target) continue
      if (member.target === null || !isSamePartitions(member.target, target)) {
        const growthBytes =
          assignmentBytes(member.current, target) - assignmentBytes(member.current, member.target)
        if (!this.#checkMemory(growthBytes, assignmentEpoch)) return
        group.write(records.target, member.id, target, this.#decision!)
      }
      if (work.spend(recordWork(group.id, member.id, target))) yield
    }
    this.#failure = null
    const assignmentTimestamp = this.#decision!.context.wallMs
    group.write(records.targetEpoch, null, { assignmentEpoch, assignmentTimestamp }, this.#decision!)
  }

  #checkMemory(growthBytes: number, epoch: number): boolean {
    const error = checkGroupMemory(this.#group.memory, growthBytes, 'GROUP_MAX_SIZE_REACHED')
    if (error === 'NONE') return true
    this.#failure = { epoch, error }
    this.#retryMs = this.#decision!.context.monotonicMs + RETRY_MS
    return false
  }
}
