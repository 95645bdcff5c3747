import type { Uuid } from '../../../base/uuid.ts'
import { type DecisionContext, EMPTY_DECISION } from '../../state-machine.ts'
import { type AdapterDecision, internalDecision, serviceDecision } from '../adapter/adapter-command.ts'
import type { InternalEvent } from '../adapter/adapter-event.ts'
import type { DecisionBuilder } from '../adapter/decision-builder.ts'
import type { PoisonPills } from '../adapter/poison-pills.ts'
import type { ProgressCommitter } from '../adapter/progress-committer.ts'
import type { Actor } from '../service-access.ts'
import type { ServiceContext, ServiceMachine } from '../service-machine.ts'
import { type OutputBuffer, type OutputRecord, partitionKey } from './output-buffer.ts'

/** The parts of a `ServiceAdapter` that handle the deletion of an effect's target. */
interface OutputParts<Command, Event, Reply> {
  readonly machine: ServiceMachine<Command, Event, Reply>
  readonly decisions: DecisionBuilder<Command, Event, Reply>
  readonly progress: ProgressCommitter
  readonly poisonPills: PoisonPills
  readonly outputBuffer: OutputBuffer
  readonly missingTopics: Map<string, Actor>
}

/**
 * The maximum number of output records for a deleted topic that one command returns to the state machine.
 * This takes a few milliseconds.
 */
const UNDELIVERABLE_RECORDS_MAX = 1_000

/**
 * Returns the pending records of a deleted topic to the state machine. One call handles a limited number of
 * records, excluding any that it adds for the same topic. The sender repeats the command while records
 * remain.
 */
export function returnUndeliverable<Command, Event, Reply>(
  adapter: OutputParts<Command, Event, Reply>,
  topicId: Uuid,
  context: DecisionContext,
): AdapterDecision<Command, Event, Reply> {
  const pending = adapter.outputBuffer.pendingRecords(topicId, UNDELIVERABLE_RECORDS_MAX, (record) =>
    adapter.poisonPills.has(record),
  )
  /** For each partition, the first sequence that stays in the output buffer until a missing topic is created. */
  const heldFrom = new Map<string, number>()
  return adapter.decisions.decideEach(
    pending,
    context,
    (entry, serviceContext) =>
      adapter.decisions.withInput(entry, () => returnRecord(adapter, entry, heldFrom, serviceContext)),
    (from, end) => {
      const returned = pending
        .slice(from, end)
        .filter((entry) => !(entry.sequence >= heldFrom.get(partitionKey(entry.target))!))
      const last = new Map(returned.map((entry) => [partitionKey(entry.target), entry]))
      const settled = [...last.values()].map(
        ({ target, sequence }): InternalEvent => ({ kind: 'delivered', target, sequence }),
      )
      if (end < pending.length) return internalDecision(settled)
      return { ...internalDecision(settled), next: () => removeTopic(adapter, topicId) }
    },
  )
}

function returnRecord<Command, Event, Reply>(
  adapter: OutputParts<Command, Event, Reply>,
  { target, sequence, record }: OutputRecord,
  heldFrom: Map<string, number>,
  context: ServiceContext,
) {
  if (heldFrom.has(partitionKey(target))) return undefined
  const decision = adapter.machine.output?.undeliverable({ target, records: [record] }, context)
  if (decision?.missingTopic === undefined) return decision
  adapter.missingTopics.set(decision.missingTopic.name, decision.missingTopic.actor)
  heldFrom.set(partitionKey(target), sequence)
  return undefined
}

function removeTopic<Command, Event, Reply>(
  adapter: OutputParts<Command, Event, Reply>,
  topicId: Uuid,
): AdapterDecision<Command, Event, Reply> {
  if (adapter.outputBuffer.pendingRecords(topicId, 1).length > 0) return EMPTY_DECISION
  adapter.progress.onTopicDeleted(topicId)
  const events = adapter.machine.topics?.topicDeleted(topicId) ?? []
  return { ...internalDecision([{ kind: 'topic-deleted', topicId }]), next: () => serviceDecision(events) }
}
