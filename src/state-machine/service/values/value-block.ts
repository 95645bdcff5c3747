import { chunksOf, sumBy } from '../../../base/collections.ts'
import { LARGE_VALUE_BYTES } from '../../../model/broker/large-values.ts'
import type { ValueText, ValueWrite } from '../service-machine.ts'

/** A record in a service's log that holds stored values. All of them have the record's offset. */
export interface ValueBlock {
  readonly kind: 'values'
  readonly keys: readonly number[]
  /** The position in `bytes` at which the value of each key ends, and the next one starts. */
  readonly ends: readonly number[]
  /** The values in UTF-8. A decoded block borrows them from its batch. */
  readonly bytes: Buffer
  /** For a large new block: `bytes` with free space before them, in which the codec encodes the other fields. */
  readonly memory?: Buffer
}

/** Keeps the linear search for a key short. */
const BLOCK_VALUES_MAX = 256
/** An encoded key takes at most 9 bytes, and an end 5. */
const HEADROOM_BYTES = 16 * BLOCK_VALUES_MAX

/** Encodes values as blocks, in order. */
export function toValueBlocks(values: readonly ValueWrite[]): ValueBlock[] {
  return values.length <= BLOCK_VALUES_MAX && values.length > 0
    ? [toValueBlock(values)]
    : Array.from(chunksOf(values, BLOCK_VALUES_MAX), toValueBlock)
}

function toValueBlock(values: readonly ValueWrite[]): ValueBlock {
  const byteLength = sumBy(values, valueBytesOf)
  const headroomBytes = byteLength > LARGE_VALUE_BYTES ? HEADROOM_BYTES : 0
  const memory = Buffer.allocUnsafe(headroomBytes + byteLength)
  const bytes = headroomBytes === 0 ? memory : memory.subarray(headroomBytes)
  let position = 0
  const ends = values.map(({ text, tail }) => {
    position += typeof text === 'string' ? bytes.write(text, position) : text.copy(bytes, position)
    position += tail?.copy(bytes, position) ?? 0
    return position
  })
  const block = { kind: 'values', keys: values.map(({ key }) => key), ends, bytes } as const
  return headroomBytes === 0 ? block : { ...block, memory }
}

export function valueBytesOf({ text, tail }: Omit<ValueWrite, 'key'>): number {
  return Buffer.byteLength(text) + (tail?.length ?? 0)
}

/** Returns the last value that a block holds for `key`, or null if it holds none. */
export function textOf({ keys, ends, bytes }: ValueBlock, key: number): ValueText | null {
  const index = keys.lastIndexOf(key)
  if (index < 0) return null
  const start = index === 0 ? 0 : ends[index - 1]!
  const end = ends[index]!
  return end - start > LARGE_VALUE_BYTES ? bytes.subarray(start, end) : bytes.toString('utf8', start, end)
}
