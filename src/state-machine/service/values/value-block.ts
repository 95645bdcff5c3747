import { chunksOf, sumBy } from '../../../base/collections.ts'
import type { ValueWrite } from '../service-machine.ts'

/** A record in a service's log that holds stored values. All of them have the record's offset. */
export interface ValueBlock {
  readonly kind: 'values'
  readonly keys: readonly number[]
  /** The position in `bytes` at which the value of each key ends, and the next one starts. */
  readonly ends: readonly number[]
  /** The values in UTF-8. A decoded block borrows them from its batch. */
  readonly bytes: Buffer
}

/** Keeps the linear search for a key short. */
const BLOCK_VALUES_MAX = 256

/** Encodes values as blocks, in order. */
export function toValueBlocks(values: readonly ValueWrite[]): ValueBlock[] {
  return values.length <= BLOCK_VALUES_MAX && values.length > 0
    ? [toValueBlock(values)]
    : Array.from(chunksOf(values, BLOCK_VALUES_MAX), toValueBlock)
}

function toValueBlock(values: readonly ValueWrite[]): ValueBlock {
  const bytes = Buffer.allocUnsafe(sumBy(values, ({ text }) => Buffer.byteLength(text)))
  let position = 0
  const ends = values.map(({ text }) => (position += bytes.write(text, position)))
  return { kind: 'values', keys: values.map(({ key }) => key), ends, bytes }
}

/** Returns the last value that a block holds for `key`, or null if it holds none. */
export function textOf({ keys, ends, bytes }: ValueBlock, key: number): string | null {
  const index = keys.lastIndexOf(key)
  return index < 0 ? null : bytes.toString('utf8', index === 0 ? 0 : ends[index - 1], ends[index])
}
