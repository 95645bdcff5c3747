import type { Uuid } from '../../../base/uuid.ts'
import { type DecisionContext, EMPTY_DECISION } from '../../state-machine.ts'
import type { Actor } from '../service-access.ts'
import type { ServiceContext, ServiceMachine } from '../service-machine.ts'
import type { DecisionBuilder } from '../wrapper/decision-builder.ts'
import type { PoisonPills } from '../wrapper/poison-pills.ts'
import type { ProgressCommitter } from '../wrapper/progress-committer.ts'
import { internalDecision, serviceDecision, type WrapperDecision } from '../wrapper/wrapper-command.ts'
import type { InternalEvent } from '../wrapper/wrapper-event.ts'
import { type Outbox, type OutboxRecord, partitionKey } from './outbox.ts'

/** The parts of a `ServiceWrapper` that handle the deletion of an effect's target. */
interface OutboxParts<Command, Event, Reply> {
  readonly machine: ServiceMachine<Command, Event, Reply>
  readonly decisions: DecisionBuilder<Command, Event, Reply>
  readonly progress: ProgressCommitter
  readonly poisonPills: PoisonPills
  readonly outbox: Outbox
  readonly missingTopics: Map<string, Actor>
}

/**
 * The maximum number of outbox records for a deleted topic that one command returns to the state machine.
 * This takes a few milliseconds.
 */
const UNDELIVERABLE_RECORDS_MAX = 1_000

/**
 * Returns the pending records of a deleted topic to the state machine. One call handles a limited number of
 * records, excluding any that it adds for the same topic. The sender repeats the command while records
 * remain.
 */
export function returnUndeliverable<Command, Event, Reply>(
  wrapper: OutboxParts<Command, Event, Reply>,
  topicId: Uuid,
  context: DecisionContext,
): WrapperDecision<Command, Event, Reply> {
  const pending = wrapper.outbox.pendingRecords(topicId, UNDELIVERABLE_RECORDS_MAX, (record) =>
    wrapper.poisonPills.has(record),
  )
  /** For each partition, the first sequence that stays in the outbox until a missing topic is created. */
  const heldFrom = new Map<string, number>()
  return wrapper.decisions.decideEach(
    pending,
    context,
    (entry, serviceContext) =>
      wrapper.decisions.withInput(entry, () => returnRecord(wrapper, entry, heldFrom, serviceContext)),
    (from, end) => {
      const returned = pending
        .slice(from, end)
        .filter((entry) => !(entry.sequence >= heldFrom.get(partitionKey(entry.target))!))
      const last = new Map(returned.map((entry) => [partitionKey(entry.target), entry]))
      const settled = [...last.values()].map(
        ({ target, sequence }): InternalEvent => ({ kind: 'delivered', target, sequence }),
      )
      if (end < pending.length) return internalDecision(settled)
      return { ...internalDecision(settled), next: () => removeTopic(wrapper, topicId) }
    },
  )
}

function returnRecord<Command, Event, Reply>(
  wrapper: OutboxParts<Command, Event, Reply>,
  { target, sequence, record }: OutboxRecord,
  heldFrom: Map<string, number>,
  context: ServiceContext,
) {
  if (heldFrom.has(partitionKey(target))) return undefined
  const decision = wrapper.machine.outbox?.undeliverable({ target, records: [record] }, context)
  if (decision?.missingTopic === undefined) return decision
  wrapper.missingTopics.set(decision.missingTopic.name, decision.missingTopic.actor)
  heldFrom.set(partitionKey(target), sequence)
  return undefined
}

function removeTopic<Command, Event, Reply>(
  wrapper: OutboxParts<Command, Event, Reply>,
  topicId: Uuid,
): WrapperDecision<Command, Event, Reply> {
  if (wrapper.outbox.pendingRecords(topicId, 1).length > 0) return EMPTY_DECISION
  wrapper.progress.onTopicDeleted(topicId)
  const events = wrapper.machine.topics?.topicDeleted(topicId) ?? []
  return { ...internalDecision([{ kind: 'topic-deleted', topicId }]), next: () => serviceDecision(events) }
}
