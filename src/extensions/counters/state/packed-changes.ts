import type { Int64 } from '../../../base/int64.ts'
import type { CompactForm } from '../../../state-machine/service/compact-form.ts'
import { type CounterChange, type CounterChangeResult, isIncrement } from './counter-change-batch.ts'
import type { CounterCommand, CounterReply } from './counter-command.ts'

/** An increment has no field names, which would cost more to forward than the increment costs to apply (ADR 94). */
interface PackedCommand {
  readonly kind: 'change'
  readonly namespace: string
  readonly changes: readonly (CounterChange | readonly [name: string, by: Int64])[]
}

/** A result that has only a value is that value. */
type PackedReply = { readonly changed: readonly (CounterChangeResult | Int64)[] }

/** Forwards increments as pairs, and their results as numbers. */
export const COMPACT_CHANGES: CompactForm<CounterCommand, CounterReply, PackedCommand, PackedReply> = {
  packCommand(command) {
    if (command.kind !== 'change') return command
    const changes = command.changes.map((each) =>
      isIncrement(each) ? ([each.name, each.by] as const) : each,
    )
    return { ...command, changes }
  },
  unpackCommand(command) {
    if (command.kind !== 'change') return command
    const changes = command.changes.map(
      (each): CounterChange => ('kind' in each ? each : { kind: 'add', name: each[0], by: each[1] }),
    )
    return { ...command, changes }
  },
  packReply: (reply) =>
    'changed' in reply
      ? { changed: reply.changed.map((each) => ('error' in each || each.encoded ? each : each.value)) }
      : reply,
  unpackReply: (reply) =>
    'changed' in reply
      ? { changed: reply.changed.map((each) => (typeof each === 'object' ? each : { value: each })) }
      : reply,
}
