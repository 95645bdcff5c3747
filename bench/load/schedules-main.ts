import { openCluster } from '../../test/support/clients/connect-kafka-client.ts'
import { consumeForever } from './delayed-records.ts'
import { ArrivalTracker } from './delivery-lateness-tracker.ts'

/** The JSON argument of this program: schedules that produce to a topic every second. */
export interface SchedulesTask {
  readonly bootstrap: string
  readonly http: number
  readonly topic: string
  readonly schedules: number
  /** Assigned to the schedules round-robin. Each pattern must fire once per second. */
  readonly patterns: readonly string[]
  /** Time allowed for creating the schedules before the first run. */
  readonly leadMs: number
  readonly seconds: number
}

const SECOND_MS = 1_000
/** The API's limit on schedules per request. */
const PUT_BATCH_SIZE = 200

const { bootstrap, http, topic, schedules, patterns, leadMs, seconds } = JSON.parse(
  process.argv[2]!,
) as SchedulesTask

const startMs = Math.ceil((Date.now() + leadMs) / SECOND_MS) * SECOND_MS

/** Expected runs, ordered by second and then by schedule. */
const arrivals = new ArrivalTracker(
  Float64Array.from(
    { length: schedules * seconds },
    (_none, index) => startMs + Math.floor(index / schedules) * SECOND_MS,
  ),
)

async function putSchedules(): Promise<void> {
  const start = new Date(startMs).toISOString()
  const end = new Date(startMs + seconds * SECOND_MS).toISOString()
  for (let from = 0; from < schedules; from += PUT_BATCH_SIZE) {
    const part = Array.from({ length: Math.min(PUT_BATCH_SIZE, schedules - from) }, (_none, index) => ({
      id: `schedule-${from + index}`,
      pattern: patterns[index % patterns.length],
      start,
      end,
      target: { topic, value: String(from + index) },
    }))
    const response = await fetch(`http://127.0.0.1:${http}/v1/schedules`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ schedules: part }),
    })
    if (!response.ok) throw new Error(await response.text())
  }
}

await putSchedules()
arrivals.assertNoneDue()
const cluster = await openCluster(bootstrap)
void consumeForever(cluster, topic, ({ value, headers }) => {
  const scheduledMs = Date.parse(String(headers.find(({ key }) => key === 'scheduled-for')!.value))
  arrivals.arrived(((scheduledMs - startMs) / SECOND_MS) * schedules + Number(value))
})
console.log(JSON.stringify(await arrivals.outcome()))
process.exit(0)
