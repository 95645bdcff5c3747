import { Millrace } from '../../../../sdk/javascript/src/node-client.ts'
import { sleep } from '../../../support/runtime/wait.ts'

// A worker process on the JavaScript SDK. Its handlers ignore cancellation, and some outlast their first
// lease. It exits if a worker stops with an error, or when stdin closes.
const [url, lease] = process.argv.slice(2) as [string, string]
const leaseMs = Number(lease)
const FAILURE_PROBABILITIES = { flaky: 0.1, failing: 1, limited: 0.1 }

// The proxy records HTTP requests, and forwards half of them over a WebSocket.
const { jobs } = new Millrace({ url, webSocket: false })
const workers = Object.entries(FAILURE_PROBABILITIES).map(([queue, failureProbability]) =>
  jobs.worker(
    queue,
    async ({ token }) => {
      await sleep(1.5 * leaseMs * Math.random() ** 8)
      if (Math.random() < failureProbability) throw new Error('injected failure')
      return token
    },
    { concurrency: 10, leaseMs, onError: () => {} },
  ),
)
process.stdin.resume().on('end', () => process.exit())
await Promise.all(workers.map(({ done }) => done))
