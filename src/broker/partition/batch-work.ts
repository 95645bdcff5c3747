import type { DecompressionLimits, UnpackScratch } from '../../protocol/compression.ts'
import { type Recompressed, recompressed } from '../../protocol/recompression.ts'
import { COMPRESSIONS, type Compression, compressionCode } from '../../protocol/record-batch.ts'
import { areTaken, judgeRecords, type RecordDemands, takenRecords } from '../../protocol/records-check.ts'

/** The work on one batch: its records are judged, and where that is asked for, it gets another codec. */
export interface BatchWork {
  /** null: it stays as it is. */
  readonly codec: Compression | null
  readonly level: number | undefined
  readonly demands: RecordDemands
  readonly limits: DecompressionLimits
}

/**
 * A task for a thread, in one piece of memory that is moved to it, since an object with fields costs several times as
 * much. The batch is at its start, and TaskNumbers are its last bytes, a float64 each.
 *
 * The same memory is the answer where the records are taken and the batch stays as it is, with these last bytes:
 *
 *   latest timestamp · bytes of the records
 */
export type BatchTask = ArrayBuffer

/** The numbers of a task: `codec` is the code of the one that the batch is to get, or −1; `level` may be NaN. */
type TaskNumbers = readonly [
  batchBytes: number,
  codec: number,
  level: number,
  needsKey: number,
  areCounted: number,
  areDelayed: number,
  mayHaveGaps: number,
  timestampMin: number,
  timestampMax: number,
  bytesMax: number,
  ratioMax: number,
  bytesFree: number,
]

const TASK_NUMBERS: TaskNumbers['length'] = 12
const TAKEN_NUMBERS = 2

/** The first message of a thread: it has started. */
export const READY = 'ready'

/** The answer of a thread, all of it to be moved: the task, or what there is to tell. */
export type BatchAnswer =
  | BatchTask
  | (Omit<Recompressed, 'batch'> & { readonly batch: Uint8Array<ArrayBuffer> | null })

/** Smallest size of a task on a batch of so many bytes. */
export function taskBytes(batchBytes: number): number {
  return (Math.ceil(batchBytes / 8) + TASK_NUMBERS) * 8
}

/** Makes a task of memory that has the batch at its start; its size is one of `taskBytes`. */
export function writeTask(task: BatchTask, batchBytes: number, work: BatchWork): void {
  const { codec, level, demands, limits } = work
  const numbers: TaskNumbers = [
    batchBytes,
    codec === null ? -1 : compressionCode(codec),
    level ?? Number.NaN,
    demands.needsKey ? 1 : 0,
    demands.areCounted === true ? 1 : 0,
    demands.areDelayed === true ? 1 : 0,
    demands.mayHaveGaps === true ? 1 : 0,
    demands.timestampMin,
    demands.timestampMax,
    limits.bytesMax,
    limits.ratioMax,
    limits.bytesFree,
  ]
  lastNumbers(task, TASK_NUMBERS).set(numbers)
}

/** Does a task in the calling thread. The codecs are loaded. */
export function answerTask(task: BatchTask, scratch: UnpackScratch): BatchAnswer {
  const numbers = [...lastNumbers(task, TASK_NUMBERS)] as unknown as TaskNumbers
  const [
    batchBytes,
    code,
    level,
    needsKey,
    areCounted,
    areDelayed,
    mayHaveGaps,
    timestampMin,
    timestampMax,
    bytesMax,
    ratioMax,
    bytesFree,
  ] = numbers
  const { verdict, batch } = workOn(
    Buffer.from(task, 0, batchBytes),
    {
      codec: COMPRESSIONS[code] ?? null,
      level: Number.isNaN(level) ? undefined : level,
      demands: {
        needsKey: needsKey === 1,
        areCounted: areCounted === 1,
        areDelayed: areDelayed === 1,
        mayHaveGaps: mayHaveGaps === 1,
        timestampMin,
        timestampMax,
      },
      limits: { bytesMax, ratioMax, bytesFree },
    },
    scratch,
  )
  if (batch !== null || !areTaken(verdict) || verdict.hasIgnoredDelay)
    return { verdict, batch: batch && new Uint8Array(batch) }
  const taken = lastNumbers(task, TAKEN_NUMBERS)
  taken[0] = verdict.maxTimestamp
  taken[1] = verdict.bytes
  return task
}

/** The result in a task that came back. */
export function readTaken(task: BatchTask): Recompressed {
  const taken = lastNumbers(task, TAKEN_NUMBERS)
  return { verdict: takenRecords(taken[0]!, taken[1]!), batch: null }
}

function lastNumbers(task: BatchTask, count: number): Float64Array {
  return new Float64Array(task, task.byteLength - count * 8, count)
}

/** Does the work in the calling thread. The codecs are loaded. */
export function workOn(batch: Buffer, work: BatchWork, scratch: UnpackScratch): Recompressed {
  const { codec, level, demands, limits } = work
  if (codec === null) return { verdict: judgeRecords(batch, demands, limits, scratch), batch: null }
  return recompressed(batch, codec, level, demands, limits, scratch)
}
