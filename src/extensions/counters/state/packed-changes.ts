import type { Int64 } from '../../../base/int64.ts'
import type { CounterChange, CounterChangeResult } from './counter-change-batch.ts'

/**
 * A counter operation in a `change` command. An increment has no field names, which would cost more to forward
 * than the increment costs to apply (ADR 94).
 */
export type PackedChange = CounterChange | readonly [name: string, by: Int64]

/** The result of a `PackedChange`. For a packed increment that succeeded, it is only the new value. */
export type PackedResult = CounterChangeResult | Int64

export function packChange(change: CounterChange): PackedChange {
  return change.kind === 'add' && change.isImported !== true ? [change.name, change.by] : change
}

export function unpackChange(packed: PackedChange): CounterChange {
  return 'kind' in packed ? packed : { kind: 'add', name: packed[0], by: packed[1] }
}

export function packResult(packed: PackedChange, result: CounterChangeResult): PackedResult {
  return 'kind' in packed || 'error' in result ? result : result.value
}

export function unpackResult(packed: PackedResult): CounterChangeResult {
  return typeof packed === 'object' ? packed : { value: packed }
}
