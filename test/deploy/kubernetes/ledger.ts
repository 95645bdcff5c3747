import assert from 'node:assert/strict'
import { join } from 'node:path'
import kafkajs, { type KafkaConfig, type Producer } from 'kafkajs'
import { sleep } from '../../support/runtime/wait.ts'
import { eventually, exec } from './kubectl.ts'

const TOPIC = 'orders-ledger'
const PARTITION_COUNT = 6
const BATCH_RECORD_COUNT = 10
const BATCH_PAUSE_MS = 200

/** An application that writes to every partition of a topic, and remembers each acknowledged record. */
export class Ledger {
  /** Each acknowledged record, as "PARTITION OFFSET VALUE". */
  readonly #acknowledged: string[] = []
  readonly #lastAckMs = new Array<number>(PARTITION_COUNT).fill(0)
  #longestPauseMs = 0
  #writers: Promise<void>[] = []
  #isWriting = false

  /** Creates the topic in `pod`, and connects to the chart's Service with the client files in `directory`. */
  async start(pod: string, directory: string): Promise<void> {
    await exec(pod, `millrace topic create ${TOPIC} --partitions ${PARTITION_COUNT}`)
    const { connection } = (await import(join(directory, 'kafkajs.mjs'))) as { connection: KafkaConfig }
    const kafka = new kafkajs.Kafka({
      ...connection,
      brokers: ['millrace.default.svc.cluster.local:9092'],
      logLevel: kafkajs.logLevel.NOTHING,
      retry: { maxRetryTime: 1_000 },
    })
    this.#isWriting = true
    this.#writers = this.#lastAckMs.map((_, partition) =>
      this.#write(kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner }), partition),
    )
  }

  async stop(): Promise<void> {
    this.#isWriting = false
    await Promise.all(this.#writers)
  }

  /**
   * Waits until every partition accepts writes, and asserts that `pod` reads each acknowledged record at its offset.
   * Resolves to a summary of the time since the last check.
   */
  async check(pod: string): Promise<string> {
    const startMs = performance.now()
    const hasProgress = async () => !this.#isWriting || this.#lastAckMs.every((ms) => ms > startMs)
    await eventually('every partition accepts writes', hasProgress, true)
    const expected = [...this.#acknowledged]
    const output = await exec(pod, `millrace consume ${TOPIC} --exit-at-end --format '%p %o %v\\n'`)
    const stored = new Set(output.split('\n'))
    const lost = expected.filter((record) => !stored.has(record))
    assert.equal(lost.length, 0, `lost ${lost.length} acknowledged records, such as ${lost.slice(0, 5)}`)
    const pauseSeconds = (this.#longestPauseMs / 1_000).toFixed(1)
    this.#longestPauseMs = 0
    return `all ${expected.length} acknowledged records are stored; writes paused for up to ${pauseSeconds} s`
  }

  async #write(producer: Producer, partition: number): Promise<void> {
    for (let batch = 0; this.#isWriting; batch++) {
      const values = Array.from({ length: BATCH_RECORD_COUNT }, (_, index) => `${batch}.${index}`)
      const results = await producer
        .connect()
        .then(() => producer.send({ topic: TOPIC, messages: values.map((value) => ({ partition, value })) }))
        .catch(() => [])
      for (const { baseOffset } of results) {
        this.#acknowledged.push(
          ...values.map((value, index) => `${partition} ${Number(baseOffset) + index} ${value}`),
        )
        const nowMs = performance.now()
        this.#longestPauseMs = Math.max(this.#longestPauseMs, nowMs - (this.#lastAckMs[partition] || nowMs))
        this.#lastAckMs[partition] = nowMs
      }
      await sleep(BATCH_PAUSE_MS)
    }
    await producer.disconnect()
  }
}
