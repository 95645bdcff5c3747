import type { Environment } from '../../../../base/environment.ts'
import { Turn } from '../../../../base/turn.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import { batchIsCompressed, type Compression } from '../../../../protocol/record-batch.ts'
import type { TopicConfig } from '../../../options/topic-config.ts'
import type { BatchThreads } from '../../../partition/batch-threads.ts'
import { sizeRefusal } from '../../../partition/record-verdicts.ts'
import { BatchJudge, BYTE_NS, HANDING_OVER_NS, LOOP_BYTES } from './batch-judge.ts'
import type { PartitionWrite } from './partition-write.ts'
import { batchRefusal, type ProducePlan } from './produce-plan.ts'
import type { RecompressionRoom } from './recompression-room.ts'

/** The most time that one request may take of one turn of the event loop, ns. */
const TURN_NS = 4_000_000
/** Time to append to a partition and to answer for it, whatever its batch: one turn has time for 500 of them. */
const PARTITION_NS = 8000

/**
 * Prepares the batches of a produce request for their append: checks their frames, has the records judged that the
 * partition can't judge in passing, and has batches compressed anew for topics with a codec of their own.
 */
export class BatchPreparation {
  readonly #judge: BatchJudge
  readonly #environment: Environment

  constructor(threads: BatchThreads, environment: Environment) {
    this.#judge = new BatchJudge(threads, environment)
    this.#environment = environment
  }

  /**
   * null: it is done, and the request can be appended in this turn. Else that, or a part of it, takes longer than this turn
   * has time for, and the promise resolves when all is ready. `room` is for a request that is recompressed.
   */
  begin(plan: ProducePlan, room: RecompressionRoom | null): Promise<void> | null {
    const { writes } = plan
    const apart: Promise<void>[] = []
    let ns = TURN_NS - plan.partitionCount * PARTITION_NS
    let at = 0
    for (; at < writes.length && ns >= 0; at++) {
      const work = this.#prepare(writes[at]!, plan, room)
      if (typeof work === 'number') ns -= work
      else {
        ns -= HANDING_OVER_NS
        apart.push(work)
      }
    }
    if (ns < 0) apart.push(this.#inNextTurns(plan, at, room))
    return apart.length === 0 ? null : Promise.all(apart).then(() => {})
  }

  /** Prepares in the next turns the writes that this one has no time for. */
  async #inNextTurns(plan: ProducePlan, from: number, room: RecompressionRoom | null): Promise<void> {
    const turn = new Turn(this.#environment)
    const apart: Promise<void>[] = []
    await turn.next()
    for (const write of plan.writes.slice(from)) {
      if (turn.isOver) await turn.next()
      const work = this.#prepare(write, plan, room)
      if (typeof work === 'number') continue
      // What fails is thrown below, and until then nobody waits for it.
      work.catch(() => {})
      apart.push(work)
    }
    await Promise.all(apart)
  }

  /** Prepares one batch and has its records read. Returns the time that took of this turn, ns, or a promise. */
  #prepare(write: PartitionWrite, plan: ProducePlan, room: RecompressionRoom | null): number | Promise<void> {
    const { batch, codec, partition } = write
    // Who asks the wrong broker is told at once, and not when a thread has unpacked the batch in vain.
    const refusal = partition.refusal(plan.answer.acknowledgement) ?? batchRefusal(batch, plan)
    if (refusal !== null) {
      write.refuse(refusal)
      return 0
    }
    if (codec === null && !batchIsCompressed(batch, 0) && batch.length <= LOOP_BYTES.none)
      return batch.length * BYTE_NS.none
    // What is found out holds for this config: the partition looks again where it has got another one by then.
    const { config } = partition
    // The partition refuses it for that: it is not looked into.
    if (sizeRefusal(batch, config) !== null) return 0
    if (codec !== null && room !== null)
      return room.granted.then(() => this.#recompress(write, config, codec, room))
    return this.#judge.judge(write, config)
  }

  async #recompress(
    write: PartitionWrite,
    config: TopicConfig,
    codec: Compression,
    room: RecompressionRoom,
  ): Promise<void> {
    const { verdict, batch } = await this.#judge.recompress(write, config, codec)
    write.judged = { config, verdict }
    if (batch === null) return
    const bytesMax = Math.min(config.messageBytesMax, room.bytesLeft)
    if (batch.length > bytesMax) {
      const message = `the batch is ${batch.length} bytes after recompression with the topic's codec, which exceeds the limit of ${bytesMax} bytes`
      write.refuse({ errorCode: ERROR_CODES.MESSAGE_TOO_LARGE, message })
      return
    }
    room.bytesLeft -= batch.length
    write.batch = batch
  }
}
