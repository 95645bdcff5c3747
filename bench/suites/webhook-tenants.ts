import { runJson } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import type { TenantsOutcome, TenantsTask } from '../load/webhook-tenants-main.ts'
import type { Row } from '../report/result.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const RUNS_MAX = 3
const TENANTS = 10_000
const EVENTS = 1_000_000
const REFERENCE_EVENTS = 200_000
const TOPIC = 'webhook-events'
const TIMEOUT_MS = 1_800_000

/** Measures whether the number of tenants affects the cost of a delivery, and the time to list one tenant's attempts. */
export const webhookTenantsSuite: Suite = { name: 'webhook-tenants', title: 'Webhook tenants', run }

async function run(plan: Plan): Promise<SuiteOutput> {
  const one: TenantsOutcome[] = []
  const many: TenantsOutcome[] = []
  const eventCount = Math.ceil(EVENTS * plan.scale)
  const tenantCount = Math.min(TENANTS, eventCount)
  for (let count = 0; count < Math.min(plan.runs, RUNS_MAX); count++) {
    one.push(await measure(plan, { tenantCount: 1, eventCount: Math.min(eventCount, REFERENCE_EVENTS) }))
    many.push(await measure(plan, { tenantCount, eventCount }))
  }
  const row = (what: string, unit: string, figure: keyof TenantsOutcome, bar: Row['bars'] & object): Row => ({
    what,
    unit,
    ours: many.map((outcome) => outcome[figure]),
    theirs: one.map((outcome) => outcome[figure]),
    bars: bar,
  })
  const rows = [
    row('CPU per event', 'µs', 'cpuMicros', [{ of: 'ratio', atMost: 1.5 }]),
    row("one tenant's attempts, p50", 'ms', 'listMedianMs', [{ of: 'value', atMost: 200 }]),
    row("one tenant's attempts, max", 'ms', 'listMaxMs', [{ of: 'value', atMost: 200 }]),
  ]
  const notes = [
    `${tenantCount.toLocaleString('en')} tenants with one webhook each get ${eventCount.toLocaleString('en')} events in turn, 500 at a time. All webhooks have the same receiver. A list has up to 100 attempts.`,
  ]
  return { sections: [{ title: 'Many tenants', reference: 'one tenant', rows, notes }] }
}

async function measure(
  plan: Plan,
  size: Pick<TenantsTask, 'tenantCount' | 'eventCount'>,
): Promise<TenantsOutcome> {
  const [http = 0] = await freePorts(1)
  const broker = await RunningPeer.start(plan.ours, plan.directory, {
    'http.listener': `127.0.0.1:${http}`,
    'egress.tenant.allowed.networks': '127.0.0.0/8',
    'service.memory.bytes': String(4 * 2 ** 30),
  })
  try {
    await broker.createTopic(TOPIC, 1)
    const task: TenantsTask = { bootstrap: broker.bootstrap, http, pid: broker.pid, topic: TOPIC, ...size }
    const args = [builtFile('bench/load/webhook-tenants-main.js'), JSON.stringify(task)]
    return (await runJson<TenantsOutcome>(process.execPath, args, { timeoutMs: TIMEOUT_MS }))[0]!
  } finally {
    await broker.remove()
  }
}
