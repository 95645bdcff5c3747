import { afterEach, describe, expect, it } from 'vitest'
import type { FakeHandlers } from '../../../../test/support/fakes/fake-broker.ts'
import { FakeIo } from '../../../../test/support/fakes/fake-cli-io.ts'
import { FakeCluster } from '../../../../test/support/fakes/fake-cluster.ts'
import { advanceUntilSettled, nextTurn } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { StallTracker } from '../../../kafka-client/connection/stall-tracker.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { defaultProduceResponse } from '../../../protocol/generated/produce-fetch.ts'
import { defaultInitProducerIdResponse } from '../../../protocol/generated/transactions.ts'
import { runCli } from '../../program.ts'
import { reportWaitReasons } from './report-wait-reasons.ts'

describe('wait reporting', () => {
  function setUp(json = false) {
    const environment = new ManualEnvironment()
    const io = new FakeIo(environment)
    const obstacles = new StallTracker(environment)
    const end = reportWaitReasons(io, json, obstacles)
    return { environment, io, obstacles, end }
  }

  it('reports a wait once within two seconds, then reports its end', () => {
    const { environment, io, obstacles } = setUp()
    const operation = {}
    obstacles.record(operation, 'a')
    environment.advance(1_000)
    obstacles.record(operation, 'b')
    expect(io.notes).toEqual([])
    environment.advance(1_000)
    environment.advance(60_000)
    expect(io.notes).toEqual(['waiting: b'])
    obstacles.clear(operation)
    environment.advance(1_000)
    expect(io.notes).toEqual(['waiting: b', 'resumed'])
  })

  it('prints nothing if the wait or the command ends first', () => {
    const { environment, io, obstacles, end } = setUp()
    const operation = {}
    obstacles.record(operation, 'a')
    environment.advance(1_000)
    obstacles.clear(operation)
    environment.advance(5_000)
    obstacles.record(operation, 'b')
    end()
    environment.advance(5_000)
    expect(io.notes).toEqual([])
  })

  it('prints JSON with --json', () => {
    const { environment, io, obstacles } = setUp(true)
    obstacles.record(io, 'a')
    environment.advance(2_000)
    obstacles.clear(io)
    environment.advance(1_000)
    expect(io.notes).toEqual(['{"waiting":"a"}', '{"waiting":null}'])
  })
})

describe('blocked commands', () => {
  let fake: FakeCluster | null = null
  afterEach(() => fake?.close())

  /** Runs a command. Returns its first stderr line, the delay before that line, and the exit code. */
  async function firstStderrLine(args: string, input: string[] = []) {
    const environment = new ManualEnvironment()
    const io = new FakeIo(environment)
    io.inputChunks = input
    const { log } = io
    let firstMs = Number.NaN
    io.log = (line) => {
      if (Number.isNaN(firstMs)) firstMs = environment.monotonicMs()
      log.call(io, line)
    }
    // The CLI loads its Kafka client on first use, and the manual clock would advance meanwhile.
    await import('../../../kafka-client/cluster.ts')
    const { host, port } = fake!.bootstrap[0]!
    const running = runCli([...args.split(' '), '--bootstrap', `${host}:${port}`], io)
    const startMs = environment.monotonicMs()
    const exitCode = await advanceUntilSettled(environment, running)
    return { first: io.notes[0]!, afterMs: firstMs - startMs, exitCode }
  }

  async function startClusterAdvertising(port: number, handlers: FakeHandlers = {}): Promise<void> {
    const InitProducerId = () => ({ ...defaultInitProducerIdResponse(), producerId: 1, producerEpoch: 0 })
    fake = await FakeCluster.listen(1, { t: [1] }, { InitProducerId, ...handlers })
    const broker = fake.broker(1)
    const { Metadata } = broker.handlers
    if (port > 0)
      broker.handlers.Metadata = async (request, call) => {
        const response = await Metadata!(request, call)
        if (typeof response !== 'object' || response === null || !('brokers' in response)) return response
        return { ...response, brokers: response.brokers.map((each) => ({ ...each, port })) }
      }
  }

  it.each([
    ['consume t', []],
    ['consume t -e', []],
    ['records delete t --before end', []],
    ['produce t', ['x\n']],
  ])('%s reports an unreachable advertised address and the setting to check', async (args, input) => {
    await startClusterAdvertising(1)
    const { first, afterMs, exitCode } = await firstStderrLine(args, input)
    expect(first).toMatch(
      /^waiting: .*:1: connection refused \(broker 1 advertises this address; check its advertised.listeners\)$/,
    )
    expect(afterMs).toBeLessThanOrEqual(2_000)
    expect(exitCode).toBe(4)
  })

  it('produce reports a storage error while it retries', async () => {
    await startClusterAdvertising(0, {
      Produce: ({ topicData }) => ({
        ...defaultProduceResponse(),
        responses: topicData.map(({ name, topicId, partitionData }) => ({
          name,
          topicId,
          partitionResponses: partitionData.map(({ index }) => ({
            index,
            errorCode: ERROR_CODES.KAFKA_STORAGE_ERROR,
            errorMessage: 'the disk is full',
            baseOffset: -1,
            logAppendTimeMs: -1,
            logStartOffset: -1,
            recordErrors: [],
            currentLeader: { leaderId: -1, leaderEpoch: -1 },
          })),
        })),
      }),
    })
    const { first, afterMs, exitCode } = await firstStderrLine('produce t', ['x\n'])
    expect(first).toMatch(
      /^waiting: cannot write to t \[0\]: the disk is full; check the broker's free disk space and its log \(KAFKA_STORAGE_ERROR\)$/,
    )
    expect(afterMs).toBeLessThanOrEqual(2_000)
    expect(exitCode).toBe(1)
  })

  it('produce reports unacknowledged records if interrupted after the end of its input', async () => {
    await startClusterAdvertising(0, { Produce: () => new Promise(() => {}) })
    const environment = new ManualEnvironment()
    const io = new FakeIo(environment)
    io.inputChunks = ['x\ny\n']
    const { host, port } = fake!.bootstrap[0]!
    const running = runCli(['produce', 't', '--bootstrap', `${host}:${port}`], io)
    while (io.notes.length === 0) {
      await nextTurn()
      environment.advance(5)
    }
    io.interrupt()
    expect(await advanceUntilSettled(environment, running)).toBe(1)
    expect(io.notes.slice(1)).toEqual([
      'produced 0 records to t',
      'error: interrupted before 2 records were acknowledged: they may or may not have been stored',
    ])
    expect(environment.monotonicMs()).toBeLessThan(10_000)
  })

  it('produce names the unresponsive broker and the pending request', async () => {
    await startClusterAdvertising(0, { Produce: () => new Promise(() => {}) })
    const { first, afterMs } = await firstStderrLine('produce t', ['x\n'])
    expect(first).toMatch(/^waiting: .* has not responded to Produce yet: check the broker's log$/)
    expect(afterMs).toBeLessThanOrEqual(2_000)
  })
})
