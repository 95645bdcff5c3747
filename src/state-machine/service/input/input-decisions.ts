import { type DecisionContext, EMPTY_DECISION } from '../../state-machine.ts'
import {
  type AdapterDecision,
  internalDecision,
  type SourceStart,
  serviceDecision,
} from '../adapter/adapter-command.ts'
import type { DecisionBuilder } from '../adapter/decision-builder.ts'
import type { PoisonPills } from '../adapter/poison-pills.ts'
import type { ProgressCommitter } from '../adapter/progress-committer.ts'
import type { ServiceContextFactory } from '../adapter/service-context-factory.ts'
import {
  type InputDecision,
  NO_CHANGE,
  type ServiceContext,
  type ServiceMachine,
} from '../service-machine.ts'
import type { Inbox, SourcePosition, SourceSlice } from './inbox.ts'

/** The parts of a `ServiceAdapter` that consume input partitions. */
interface InputParts<Command, Event, Reply> {
  readonly machine: ServiceMachine<Command, Event, Reply>
  readonly decisions: DecisionBuilder<Command, Event, Reply>
  readonly progress: ProgressCommitter
  readonly poisonPills: PoisonPills
  readonly contextFactory: ServiceContextFactory
  readonly inbox: Inbox
}

/** Passes a digest to the state machine. The new position is written in the same batch as the result. */
export function consumeSlice<Command, Event, Reply>(
  adapter: InputParts<Command, Event, Reply>,
  slice: SourceSlice,
  requestId: number,
  context: DecisionContext,
): AdapterDecision<Command, Event, Reply> {
  const { source, fromOffset, endOffset, startOffset } = slice
  const current = adapter.inbox.positionOf(source)
  if (current !== null && slice.rewindFrom === current.offset) {
    const position = { ...current, offset: endOffset }
    return {
      ...internalDecision([{ kind: 'position', ...position }]),
      replies: [{ requestId, reply: { position } }],
    }
  }
  const from = current?.offset ?? fromOffset
  const isGap = fromOffset > Math.max(from, startOffset)
  const isConsumed = current !== null && endOffset <= from
  const isPartlyConsumed = slice.digest !== undefined && from > fromOffset
  const isPoison = slice.digest !== undefined && adapter.poisonPills.has({ source, offset: fromOffset })
  if (isGap || isConsumed || isPartlyConsumed || isPoison)
    return { ...EMPTY_DECISION, replies: [{ requestId, reply: { position: current } }] }
  const decision = slice.digest === undefined ? NO_CHANGE : consumeDigest(adapter, slice, context)
  if (decision === null)
    return { ...EMPTY_DECISION, replies: [{ requestId, reply: { position: current, isTooCoarse: true } }] }
  const missed = (current?.missed ?? 0) + Math.max(0, Math.min(startOffset, endOffset) - from)
  const position: SourcePosition = { source, offset: endOffset, missed }
  const replies = [{ requestId, reply: { position } }]
  const outcome = adapter.decisions.build(decision, context)
  const endWithPosition = (step: typeof outcome): typeof outcome => ({
    ...step,
    next(byteLength) {
      adapter.decisions.checkSize(byteLength)
      const { next } = step
      if (next === undefined) return { ...internalDecision([{ kind: 'position', ...position }]), replies }
      return endWithPosition(
        adapter.decisions.withInput({ source, offset: fromOffset }, () => next(byteLength)),
      )
    },
  })
  const hasChanges = outcome.events.length + outcome.timers.length > 0 || outcome.next !== undefined
  if (hasChanges || current === null || missed > current.missed) return endWithPosition(outcome)
  adapter.inbox.advance(position)
  return { ...adapter.progress.scheduleCommit(), replies }
}

/**
 * Returns the state machine's events for a pre-aggregated summary (digest) of input records, or null if the
 * machine needs one entry per record.
 */
function consumeDigest<Command, Event, Reply>(
  adapter: InputParts<Command, Event, Reply>,
  { source, fromOffset, digest }: SourceSlice,
  context: DecisionContext,
): InputDecision<Event, Command> | null {
  const serviceContext = adapter.contextFactory.create(context, adapter.contextFactory.userOf(source))
  const decide = () => adapter.machine.input!.consumeDigest(digest, serviceContext)
  return adapter.decisions.withInput({ source, offset: fromOffset }, decide)
}

/** Reports a source's log start offset to the state machine, and replies with the first offset that it needs. */
export function decideSourceStart<Command, Event, Reply>(
  adapter: InputParts<Command, Event, Reply>,
  start: SourceStart,
  requestId: number,
  context: ServiceContext,
): AdapterDecision<Command, Event, Reply> {
  const { source, startOffset, desiredStartOffset, isFormer, isClientDeletion = false } = start
  // Unconsumed records are still needed, unless the service no longer reads this source.
  const consumedOffset = isFormer ? Number.POSITIVE_INFINITY : (adapter.inbox.positionOf(source)?.offset ?? 0)
  const neededFrom = Math.min(
    consumedOffset,
    adapter.machine.retention?.neededFrom(source, startOffset) ?? consumedOffset,
  )
  const events =
    adapter.machine.retention?.references?.deletedBefore(source, startOffset, isClientDeletion) ?? []
  const isPartial = events.length > 0
  if (Math.max(neededFrom, startOffset) < desiredStartOffset)
    adapter.machine.retention?.expire?.(source, desiredStartOffset)
  if (neededFrom < desiredStartOffset)
    adapter.machine.retention?.references?.relocateRecords(source, startOffset, desiredStartOffset, context)
  return { ...serviceDecision(events), replies: [{ requestId, reply: { neededFrom, isPartial } }] }
}
