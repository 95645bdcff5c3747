import { EventEmitter } from 'node:events'
import type { Worker } from 'node:worker_threads'
import { describe, expect, it } from 'vitest'
import { DECOMPRESSION_LIMITS, DecompressionScratch } from '../../protocol/compression.ts'
import { batchBytes, batchCompression } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { NO_RECORD_CONSTRAINTS } from '../../protocol/records-validation.ts'
import { type BatchTask, type BatchWork, processBatch, runBatchTask, WORKER_READY } from './batch-work.ts'
import { BatchWorkerPool } from './batch-worker-pool.ts'

const WORK: BatchWork = {
  codec: null,
  level: undefined,
  constraints: NO_RECORD_CONSTRAINTS,
  limits: DECOMPRESSION_LIMITS,
}

/** A fake worker thread that processes a task only when the test calls `step`. */
class ManualThread extends EventEmitter {
  readonly tasks: BatchTask[] = []
  unref(): void {}
  postMessage(task: BatchTask): void {
    this.tasks.push(task)
  }
  terminate(): Promise<number> {
    this.emit('exit', 1)
    return Promise.resolve(1)
  }
  /** Processes the oldest task and returns the name of its batch. */
  step(): string {
    const task = this.tasks.shift()!
    const name = nameOf(Buffer.from(task))
    this.emit('message', runBatchTask(task, new DecompressionScratch(0)))
    return name
  }
}

function createPool() {
  const threads: ManualThread[] = []
  const pool = new BatchWorkerPool(() => {
    const thread = new ManualThread()
    threads.push(thread)
    return thread as unknown as Worker
  })
  return { threads, pool }
}

function batchOf(name: string): Buffer {
  return encodeBatch({ records: [{ timestamp: 5, key: null, value: Buffer.from(name.padEnd(4)) }] })
}

function nameOf(batch: Buffer): string {
  const end = batchBytes(batch, 0)
  return batch.toString('latin1', end - 5, end - 1).trim()
}

describe('BatchWorkerPool', () => {
  it('schedules the batches of different clients round-robin', () => {
    const { threads, pool } = createPool()
    const heavyClient = {}
    const lightClient = {}
    for (let index = 0; index < 20; index++) void pool.run(heavyClient, batchOf(`g${index}`), WORK)
    void pool.run(lightClient, batchOf('m0'), WORK)
    void pool.run(lightClient, batchOf('m1'), WORK)
    expect(threads.map(({ tasks }) => tasks.length)).toEqual([2, 2])
    const order: string[] = []
    while (threads.some(({ tasks }) => tasks.length > 0))
      for (const thread of threads) if (thread.tasks.length > 0) order.push(thread.step())
    expect(order.length).toBe(22)
    // Four batches had already been dispatched when the others arrived.
    expect(order.indexOf('m0')).toBeLessThanOrEqual(6)
    expect(order.indexOf('m1')).toBeLessThanOrEqual(8)
    expect(order.filter((name) => name.startsWith('g'))).toEqual(
      Array.from({ length: 20 }, (_, index) => `g${index}`),
    )
  })

  it('gives each worker two large batches or a few megabytes of small ones at a time', () => {
    for (const [bytesMax, count] of [
      [64 * 1024 * 1024, 2],
      [128 * 1024, 16],
    ] as const) {
      const { threads, pool } = createPool()
      const limits = { bytesMax, ratioMax: 1, ratioExemptBytes: bytesMax }
      for (let index = 0; index < 50; index++) void pool.run({}, batchOf('a'), { ...WORK, limits })
      expect(threads.map(({ tasks }) => tasks.length)).toEqual([count, count])
      threads[0]!.step()
      expect(threads.map(({ tasks }) => tasks.length)).toEqual([count, count])
    }
  })

  it('returns each result to its own caller', async () => {
    const { threads, pool } = createPool()
    const good = pool.run({}, batchOf('a'), { ...WORK, codec: 'gzip' })
    const damaged = batchOf('b')
    damaged[61] = 3
    const bad = pool.run({}, damaged, WORK)
    threads[1]!.step()
    threads[0]!.step()
    expect(batchCompression((await good).batch!, 0)).toBe('gzip')
    expect(await bad).toMatchObject({ batch: null, validation: { error: 'bad-length' } })
  })

  it('validates records the same way as the main thread', async () => {
    const { threads, pool } = createPool()
    const batch = encodeBatch({
      records: [
        { timestamp: 5, key: null, value: null },
        { timestamp: 4, key: Buffer.from('early'), value: null },
        { timestamp: 7, key: Buffer.from('late'), value: null },
      ],
    })
    const demands = { ...NO_RECORD_CONSTRAINTS, isKeyRequired: true, timestampMin: 5, timestampMax: 6 }
    const work = { ...WORK, constraints: demands }
    const offloaded = pool.run({}, batch, work)
    threads[0]!.step()
    const { validation } = await offloaded
    expect(validation.rejected.map(({ index }) => index)).toEqual([0, 1, 2])
    expect(validation).toEqual(processBatch(batch, work, new DecompressionScratch(0)).validation)
  })

  it('runs the tasks of a crashed worker on the main thread and starts a new worker', async () => {
    const { threads, pool } = createPool()
    const results = [0, 1, 2, 3, 4, 5].map((index) => pool.run({}, batchOf(`${index}`), WORK))
    threads[0]!.emit('exit', 1)
    threads[1]!.emit('exit', 1)
    expect((await results[0]!).validation.error).toBe(null)
    const replacements = threads.slice(2)
    expect(replacements.map(({ tasks }) => tasks.length)).toEqual([2])
    for (let count = 0; count < 2; count++) replacements[0]!.step()
    expect((await Promise.all(results)).every(({ validation }) => validation.error === null)).toBe(true)
  })

  it("rejects only the caller's promise if a crashed worker's task also fails on the main thread", async () => {
    const { threads, pool } = createPool()
    const failing = pool.run({}, batchOf('a'), { ...WORK, codec: 'no codec' as never })
    threads[0]!.emit('exit', 1)
    await expect(failing).rejects.toThrow(TypeError)
  })

  it('falls back to the main thread if no worker can be started', async () => {
    const thread = new ManualThread()
    let canSpawn = true
    const pool = new BatchWorkerPool(() => {
      if (!canSpawn) throw new Error('cannot start a thread')
      return thread as unknown as Worker
    })
    const first = pool.run({}, batchOf('first'), WORK)
    canSpawn = false
    const second = pool.run({}, batchOf('second'), WORK)
    expect(thread.tasks.length).toBe(2)
    const third = pool.run({}, batchOf('third'), WORK)
    thread.emit('exit', 1)
    for (const result of [first, second, third]) expect((await result).validation.error).toBe(null)
    expect(pool.isReady()).toBe(false)
    expect((await pool.run({}, batchOf('fourth'), WORK)).validation.error).toBe(null)
  })

  it('starts a worker on demand and is ready when the worker signals it', () => {
    const { threads, pool } = createPool()
    expect([pool.isReady(), pool.isReady(), threads.length]).toEqual([false, false, 1])
    threads[0]!.emit('message', WORKER_READY)
    expect(pool.isReady()).toBe(true)
  })

  it('does not start a worker on every readiness check if workers die at startup', () => {
    const { threads, pool } = createPool()
    pool.isReady()
    threads[0]!.emit('exit', 1)
    expect([pool.isReady(), threads.length]).toEqual([false, 1])
  })

  it('completes all pending tasks on close', async () => {
    const { pool } = createPool()
    const results = Array.from({ length: 9 }, (_, index) => pool.run({}, batchOf(`${index}`), WORK))
    await pool.close()
    results.push(pool.run({}, batchOf('late'), WORK))
    expect((await Promise.all(results)).length).toBe(10)
  })
})
