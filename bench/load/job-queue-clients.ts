import { Queue, Worker } from 'bullmq'
import { Millrace } from '../../sdk/javascript/src/node-client.ts'

/** The operations that the job benchmark needs from one queue. */
interface JobQueueClient {
  enqueue(): Promise<unknown>
  enqueueMany(count: number): Promise<unknown>
  /** Starts a worker. The returned function stops it, and resolves when all its results are stored. */
  work(concurrency: number, onJob: () => void): () => Promise<void>
}

/** 200 bytes of JSON. */
const PAYLOAD = { to: 'ada@example.com', text: 'x'.repeat(166) }
const RESULT = { sent: true }
/** Both systems keep this many completed jobs with their results. */
const RETAINED_JOBS = 1_000

/** Creates the queue `name` on the local server at `port`, by system. */
export const JOB_QUEUE_CLIENTS = { Millrace: openMillrace, BullMQ: openBullmq }

async function openMillrace(port: number, name: string): Promise<JobQueueClient> {
  const { queues, jobs } = new Millrace({ url: `http://127.0.0.1:${port}` })
  await queues.set(name, { retentionJobs: RETAINED_JOBS })
  return {
    enqueue: () => jobs.enqueue(name, PAYLOAD),
    enqueueMany: (count) => jobs.enqueueMany(name, Array(count).fill({ payload: PAYLOAD })),
    work(concurrency, onJob) {
      const worker = jobs.worker(name, handlerOf(onJob), { concurrency })
      return () => worker.stop()
    },
  }
}

async function openBullmq(port: number, name: string): Promise<JobQueueClient> {
  const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null }
  const queue = new Queue(name, { connection })
  await queue.waitUntilReady()
  return {
    enqueue: () => queue.add('job', PAYLOAD),
    enqueueMany: (count) => queue.addBulk(Array(count).fill({ name: 'job', data: PAYLOAD })),
    work(concurrency, onJob) {
      const removeOnComplete = { count: RETAINED_JOBS }
      const worker = new Worker(name, handlerOf(onJob), { connection, concurrency, removeOnComplete })
      return () => worker.close()
    },
  }
}

function handlerOf(onJob: () => void): () => Promise<typeof RESULT> {
  return async () => {
    onJob()
    return RESULT
  }
}
