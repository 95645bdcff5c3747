import { describe, expect, it, onTestFinished } from 'vitest'
import { type FakeHandlers, HANG_UP } from '../../../test/support/fakes/fake-broker.ts'
import { FakeCluster, type Leaders, topicId } from '../../../test/support/fakes/fake-cluster.ts'
import { advanceUntilSettled, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  defaultFetchResponse,
  defaultFetchResponseResponse,
  defaultFetchResponseResponsePartition,
  defaultListOffsetsResponse,
  defaultListOffsetsResponseTopicPartition,
} from '../../protocol/generated/produce-fetch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { Cluster } from '../cluster.ts'
import { Consumer, type ConsumerOptions } from './consumer.ts'

/** In-memory partition logs with one record per batch. A fetch at the log end waits for `wakeFetches`. */
class FakeLogs {
  readonly values = new Map<number, string[]>()
  start = 0
  error: (partition: number, nodeId: number) => number = () => 0
  #waiting: (() => void)[] = []

  wakeFetches(): void {
    for (const wake of this.#waiting.splice(0)) wake()
  }

  handlers(nodeId: number): FakeHandlers {
    return {
      Fetch: async (request) => {
        const requested = request.topics.flatMap(({ partitions }) => partitions)
        const hasDataOrError = (): boolean =>
          requested.some(
            ({ partition, fetchOffset }) =>
              this.#read(partition, fetchOffset, nodeId).errorCode !== 0 ||
              fetchOffset < this.#end(partition),
          )
        if (!hasDataOrError()) await new Promise<void>((resolve) => this.#waiting.push(resolve))
        const partitions = requested.map(({ partition, fetchOffset }) =>
          this.#read(partition, fetchOffset, nodeId),
        )
        const { topic, topicId: id } = request.topics[0]!
        return {
          ...defaultFetchResponse(),
          responses: [{ ...defaultFetchResponseResponse(), topic, topicId: id, partitions }],
        }
      },
      ListOffsets: ({ topics }) => ({
        ...defaultListOffsetsResponse(),
        topics: topics.map(({ name, partitions }) => ({
          name,
          partitions: partitions.map(({ partitionIndex, timestamp }) => ({
            ...defaultListOffsetsResponseTopicPartition(),
            partitionIndex,
            offset: timestamp === -2 ? this.start : this.#end(partitionIndex),
          })),
        })),
      }),
    }
  }

  #end(partition: number): number {
    return this.values.get(partition)?.length ?? 0
  }

  #read(partition: number, offset: number, nodeId: number) {
    const empty = {
      ...defaultFetchResponseResponsePartition(),
      partitionIndex: partition,
      records: Buffer.alloc(0),
    }
    const outside = offset < this.start || offset > this.#end(partition)
    const errorCode = outside ? ERROR_CODES.OFFSET_OUT_OF_RANGE : this.error(partition, nodeId)
    if (errorCode !== 0) return { ...empty, errorCode }
    const batches = (this.values.get(partition) ?? [])
      .slice(offset)
      .map((value, index) =>
        encodeBatch({ baseOffset: offset + index, records: [{ key: null, value: Buffer.from(value) }] }),
      )
    return { ...empty, records: Buffer.concat(batches) }
  }
}

async function setUp(leaders: Leaders, options: ConsumerOptions = {}, brokers = 1) {
  const environment = new ManualEnvironment()
  const fake = await FakeCluster.listen(brokers, leaders)
  onTestFinished(() => fake.close())
  const logs = new FakeLogs()
  for (const [index, broker] of fake.brokers.entries())
    Object.assign(broker.handlers, logs.handlers(index + 1))
  const cluster = await Cluster.open({ bootstrap: fake.bootstrap, environment })
  onTestFinished(() => cluster.close())
  const consumer = new Consumer(cluster, options)
  onTestFinished(() => consumer.close())
  const poll = async (): Promise<string[]> =>
    (await advanceUntilSettled(environment, consumer.poll(60_000))).map(
      ({ partition, offset, value }) => `${partition}/${offset} ${value}`,
    )
  return { environment, fake, logs, cluster, consumer, poll }
}

const at = (partition: number, offset: number) => ({ topic: 't', partition, offset })

describe('consumer', () => {
  it('reads from the assigned offset and waits for new records at the log end', async () => {
    const { logs, consumer, poll, fake } = await setUp({ t: [1] })
    logs.values.set(0, ['a', 'b', 'c'])
    consumer.assign([at(0, 1)])
    expect(await poll()).toEqual(['0/1 b', '0/2 c'])
    expect(consumer.positions()).toEqual([at(0, 3)])
    await until(() => fake.broker(1).requestsOf('Fetch').length === 2)
    logs.values.get(0)!.push('d')
    logs.wakeFetches()
    expect(await poll()).toEqual(['0/3 d'])
  })

  it('reuses the buffer of a response, but not while its last records are valid', async () => {
    const { logs, consumer, cluster, fake } = await setUp({ t: [1, 1] }, { reusesBuffers: true })
    const text = (partition: number, offset: number) => `${partition}${offset}`.repeat(20_000)
    const write = (offset: number) => {
      for (const partition of [0, 1])
        logs.values.set(partition, [...(logs.values.get(partition) ?? []), text(partition, offset)])
      logs.wakeFetches()
    }
    const buffers = new Set<ArrayBufferLike>()
    write(0)
    consumer.assign([at(0, 0), at(1, 0)])
    for (let offset = 0; offset < 5; offset++) {
      await consumer.poll(60_000)
      const { partition, value } = (await consumer.poll(60_000))[0]!
      write(offset + 1)
      await until(() => fake.broker(1).requestsOf('Fetch').length === offset + 2)
      // This response follows that of the prefetch.
      await cluster.sendToNode(1, 'Metadata', { topics: [] }, { channel: 'fetch' })
      expect(value!.toString() === text(partition, offset)).toBe(true)
      buffers.add(value!.buffer)
    }
    expect(buffers.size).toBe(2)
  })

  it('E8: fetches without a session, by topic id', async () => {
    const { logs, consumer, poll, fake } = await setUp({ t: [1] })
    logs.values.set(0, ['a'])
    consumer.assign([at(0, 0)])
    await poll()
    expect(fake.broker(1).requestsOf('Fetch')[0]).toMatchObject({
      sessionId: 0,
      sessionEpoch: -1,
      topics: [{ topicId: topicId('t'), partitions: [{ partition: 0, fetchOffset: 0 }] }],
    })
  })

  it('reads partitions from several brokers', async () => {
    const { logs, consumer, poll } = await setUp({ t: [1, 2, 1] }, {}, 2)
    for (const partition of [0, 1, 2]) logs.values.set(partition, ['a'])
    consumer.assign([at(0, 0), at(1, 0), at(2, 0)])
    const polls = [await poll(), await poll(), await poll()].flat().sort()
    expect(polls).toEqual(['0/0 a', '1/0 a', '2/0 a'])
  })

  it('skips a paused partition and keeps reading the others on its broker', async () => {
    const { logs, consumer, poll } = await setUp({ t: [1, 1] })
    logs.values.set(0, ['a'])
    logs.values.set(1, [])
    consumer.assign([at(0, 0), at(1, 0)])
    expect(await poll()).toEqual(['0/0 a'])
    consumer.pause(at(0, 0))
    logs.values.get(0)!.push('b')
    for (const value of ['c', 'd']) {
      logs.values.get(1)!.push(value)
      logs.wakeFetches()
      expect(await poll()).toEqual([`1/${value === 'c' ? 0 : 1} ${value}`])
    }
    consumer.resume(at(0, 0))
    expect(await poll()).toEqual(['0/1 b'])
  })

  it('refetches all partitions of a broker together, so that idle ones do not delay busy ones', async () => {
    const { logs, consumer, poll, fake } = await setUp({ t: [1, 1, 1] })
    logs.values.set(0, ['a'])
    logs.values.set(1, ['a'])
    consumer.assign([at(0, 0), at(1, 0), at(2, 0)])
    expect([await poll(), await poll()].flat().sort()).toEqual(['0/0 a', '1/0 a'])
    await until(() => fake.broker(1).requestsOf('Fetch').length === 2)
    const second = fake
      .broker(1)
      .requestsOf('Fetch')[1]!
      .topics.flatMap(({ partitions }) => partitions)
    expect(second.map(({ partition, fetchOffset }) => [partition, fetchOffset]).sort()).toEqual([
      [0, 1],
      [1, 1],
      [2, 0],
    ])
  })

  it('returns no records when the poll times out', async () => {
    const { consumer, environment } = await setUp({ t: [1] })
    consumer.assign([at(0, 0)])
    expect(await advanceUntilSettled(environment, consumer.poll(100))).toEqual([])
  })

  it('discards in-flight fetches when the assignment changes', async () => {
    const { logs, consumer, poll } = await setUp({ t: [1, 2] }, {}, 2)
    logs.values.set(0, ['a'])
    logs.values.set(1, ['b'])
    consumer.assign([at(0, 0)])
    const first = poll()
    consumer.assign([at(1, 0)])
    expect(await first).toEqual(['1/0 b'])
    expect(consumer.positions()).toEqual([at(1, 1)])
  })
})

describe('fetch error handling', () => {
  it('ignores errors for partitions that are no longer assigned', async () => {
    const { logs, consumer, poll, fake } = await setUp({ t: [1, 2] }, {}, 2)
    logs.values.set(1, ['b'])
    logs.error = (partition) => (partition === 0 ? ERROR_CODES.TOPIC_AUTHORIZATION_FAILED : 0)
    let release = (): void => {}
    const gate = new Promise<void>((resolve) => {
      release = resolve
    })
    const handleFetch = fake.broker(1).handlers.Fetch!
    fake.broker(1).handlers.Fetch = async (request, call) => {
      await gate
      return handleFetch(request, call)
    }
    consumer.assign([at(0, 0)])
    const first = poll()
    await until(() => fake.broker(1).requestsOf('Fetch').length === 1)
    consumer.assign([at(1, 0)])
    release()
    expect(await first).toEqual(['1/0 b'])
    logs.values.get(1)!.push('c')
    logs.wakeFetches()
    expect(await poll()).toEqual(['1/1 c'])
  })

  it('E7: resets to the earliest offset on OFFSET_OUT_OF_RANGE', async () => {
    const { logs, consumer, poll } = await setUp({ t: [1] })
    logs.values.set(0, ['gone', 'b'])
    logs.start = 1
    consumer.assign([at(0, 0)])
    expect(await poll()).toEqual(['0/1 b'])
  })

  it('E7: fails on OFFSET_OUT_OF_RANGE if configured to', async () => {
    const { logs, consumer, poll } = await setUp({ t: [1] }, { offsetReset: 'fail' })
    logs.values.set(0, ['a'])
    consumer.assign([at(0, 9)])
    await expect(poll()).rejects.toMatchObject({
      name: 'OFFSET_OUT_OF_RANGE',
      message: expect.stringContaining('cannot read t [0] at offset 9'),
    })
  })

  it('follows a leader change', async () => {
    const { logs, consumer, poll, fake } = await setUp({ t: [1] }, {}, 2)
    logs.values.set(0, ['a'])
    logs.error = (_, nodeId) => {
      fake.leaders = { t: [2] }
      return nodeId === 1 ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER : 0
    }
    consumer.assign([at(0, 0)])
    expect(await poll()).toEqual(['0/0 a'])
    expect(fake.broker(2).requestsOf('Fetch').length).toBeGreaterThan(0)
  })

  it('throws a non-retriable error from poll', async () => {
    const { logs, consumer, poll } = await setUp({ t: [1] })
    logs.error = () => ERROR_CODES.TOPIC_AUTHORIZATION_FAILED
    consumer.assign([at(0, 0)])
    await expect(poll()).rejects.toMatchObject({ name: 'TOPIC_AUTHORIZATION_FAILED' })
  })

  it('reports the reason for retrying until a fetch succeeds', async () => {
    const { logs, consumer, environment, fake, cluster, poll } = await setUp({ t: [1] })
    const waitReason = (): string => cluster.stalls.oldest?.text ?? ''
    logs.values.set(0, ['a'])
    const { Fetch } = fake.broker(1).handlers
    fake.broker(1).handlers.Fetch = () => HANG_UP
    consumer.assign([at(0, 0)])
    expect(waitReason()).toBe('')
    expect(await advanceUntilSettled(environment, consumer.poll(1_000))).toEqual([])
    expect(waitReason()).toContain('the broker closed the connection')
    fake.broker(1).handlers.Fetch = Fetch!
    expect(await poll()).toEqual(['0/0 a'])
    expect(waitReason()).not.toContain('closed')
  })

  it('throws the last error from poll when the retry timeout expires', async () => {
    const { consumer, environment, fake } = await setUp({ t: [1] }, { retryTimeoutMs: 5_000 })
    consumer.assign([at(0, 0)])
    fake.broker(1).handlers.Fetch = () => HANG_UP
    await expect(advanceUntilSettled(environment, consumer.poll(60_000))).rejects.toMatchObject({
      name: 'ConnectionError',
    })
    expect(environment.monotonicMs()).toBeGreaterThanOrEqual(5_000)
  })
})
