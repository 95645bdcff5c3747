import { join } from 'node:path'
import { run, runJson } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import type { DueTask } from '../load/delayed-delivery-main.ts'
import type { PendingMemoryOutcome, PendingMemoryTask } from '../load/delayed-record-memory-main.ts'
import type { Section } from '../report/result.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import type { Plan } from './suite.ts'

const RECORDS = 1_000_000
const DAY_MS = 86_400_000
const DAYS = 30
/**
 * Delay until the benchmark's delayed records are due. Long enough that none falls due during the
 * measurement.
 */
const LEAD_MS = 3_600_000
const STARTS_MAX = 3
const POLL_INTERVAL_MS = 5
const TIMEOUT_MS = 300_000
const DELAY_TOPIC = 'later.delay'

/** Measures memory and startup time with a million pending delayed records. */
export async function pendingSection(plan: Plan): Promise<Section> {
  const records = Math.ceil(RECORDS * plan.scale)
  const [http = 0] = await freePorts(1)
  const settings = { 'http.listener': `127.0.0.1:${http}` }
  const broker = await RunningPeer.start(plan.ours, plan.directory, settings)
  const startupSeconds: number[] = []
  try {
    const { port } = broker
    await broker.createTopic('later', 1)
    await broker.createTopic(DELAY_TOPIC, 1, { 'delayed.target': 'later' })
    await broker.stop()
    const emptyBytes = await usedBytes(broker, 0)
    await broker.restart(port, settings)
    await write({
      kind: 'written',
      bootstrap: broker.bootstrap,
      delayTopic: DELAY_TOPIC,
      count: records,
      leadMs: LEAD_MS,
      spreadMs: DAYS * DAY_MS,
    })
    await waitForPending(http, records)
    for (let index = 0; index < Math.min(plan.runs, STARTS_MAX); index++) {
      await broker.stop()
      const startMs = performance.now()
      await broker.restart(port, settings)
      await waitForPending(http, records)
      startupSeconds.push((performance.now() - startMs) / 1_000)
    }
    await broker.stop()
    const bytes = ((await usedBytes(broker, records)) - emptyBytes) / records
    return sectionOf(bytes, startupSeconds)
  } finally {
    await broker.remove()
  }
}

async function write(task: DueTask): Promise<void> {
  const args = [builtFile('bench/load/delayed-delivery-main.js'), JSON.stringify(task)]
  await run(process.execPath, args, { timeoutMs: TIMEOUT_MS })
}

/**
 * Measures the memory of a new broker on a stopped broker's data, once it has loaded `count` pending records.
 */
async function usedBytes({ directory }: RunningPeer, count: number): Promise<number> {
  const task: PendingMemoryTask = { dataDirectory: join(directory, 'data'), delayTopic: DELAY_TOPIC, count }
  const args = ['--expose-gc', builtFile('bench/load/delayed-record-memory-main.js'), JSON.stringify(task)]
  const [outcome] = await runJson<PendingMemoryOutcome>(process.execPath, args, { timeoutMs: TIMEOUT_MS })
  return outcome!.usedBytes
}

/** Resolves when the broker reports `count` pending records. */
async function waitForPending(http: number, count: number): Promise<void> {
  const deadlineMs = performance.now() + TIMEOUT_MS
  for (let waiting = -1; waiting !== count; await sleep(POLL_INTERVAL_MS)) {
    const response = await fetch(`http://127.0.0.1:${http}/v1/delayed/${DELAY_TOPIC}?limit=0`)
    if (response.ok) waiting = ((await response.json()) as { waiting: number }).waiting
    if (performance.now() > deadlineMs)
      throw new Error(`timed out with ${waiting} of ${count} records pending`)
  }
}

function sectionOf(bytes: number, startupSeconds: readonly number[]): Section {
  return {
    title: 'A million pending records',
    reference: null,
    rows: [
      { what: 'memory', unit: 'B/record', ours: [bytes], bars: [{ of: 'value', atMost: 64 }] },
      {
        what: 'startup time',
        unit: 's',
        ours: startupSeconds,
        bars: [{ of: 'value', atMost: 10 }],
      },
    ],
    notes: [
      `The records are due within ${DAYS} days and have no \`schedule-id\`. Memory is heap plus buffers after a restart and garbage ` +
        'collection, minus that with an empty delay topic. Startup ends when the broker reports all records as pending.',
    ],
  }
}
