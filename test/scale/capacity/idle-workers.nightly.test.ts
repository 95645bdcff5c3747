import { expect, it, onTestFinished } from 'vitest'
import { Millrace } from '../../../sdk/javascript/src/node-client.ts'
import { CAPACITY_TIMEOUT_MS, CYCLE_COUNT, failsIn, scaled, startCapacityBroker } from './capacity-broker.ts'

const WORKER_COUNT = scaled(2_000)

it.each([1, 100])(
  'serves 2,000 idle workers, and a lock beside them (queues: %i)',
  { timeout: CAPACITY_TIMEOUT_MS },
  async (queueCount) => {
    const { call, url, scrape } = await startCapacityBroker()
    const queues = Array.from({ length: queueCount }, (_, index) => `queue-${index}`)
    for (const queue of queues) await call('PUT', `/v1/queues/${queue}`, { retry: { delay_ms: 100 } })
    const errors: unknown[] = []
    const runs = new Map<string, number>()
    let doneCount = 0
    const handle = ({ payload }: { payload: unknown }) => {
      const [cycle, item] = payload as [number, number]
      const runCount = (runs.get(`${cycle} ${item}`) ?? 0) + 1
      runs.set(`${cycle} ${item}`, runCount)
      if (runCount === 1 && failsIn(cycle, item)) throw new Error('expected failure')
      doneCount++
    }
    const options = { onError: (error: unknown) => void errors.push(error), onOutcome: () => {} }
    const clients = Array.from({ length: WORKER_COUNT }, () => new Millrace({ url }))
    const workers = clients.map((client, index) =>
      client.jobs.worker(queues[index % queueCount]!, handle, options),
    )
    onTestFinished(async () => void (await Promise.all(workers.map((worker) => worker.stop()))), 120_000)
    const waitingCount = async () =>
      (await scrape()).value('millrace_endpoint_waiting_requests', { listener: 'http' })
    const patient = { timeout: 120_000, interval: 250 }
    for (let cycle = 0; cycle < CYCLE_COUNT; cycle++) {
      await expect.poll(waitingCount, patient).toBe(WORKER_COUNT)
      await call('PUT', `/v1/locks/free-${cycle}`, { wait_ms: 1_000 })
      for (let first = 0; first < WORKER_COUNT; first += 20) {
        const jobs = Array.from({ length: 20 }, (_, index) => ({ payload: [cycle, first + index] }))
        await call('POST', `/v1/queues/${queues[(first / 20) % queueCount]}/job-batches`, { jobs })
      }
      await expect.poll(() => doneCount, patient).toBe((cycle + 1) * WORKER_COUNT)
    }
    expect(errors).toEqual([])
  },
)
