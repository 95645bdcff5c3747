import { runJson } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import type { WebhooksOutcome, WebhooksTask } from '../load/webhooks-main.ts'
import type { Section } from '../report/result.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { watchSaturation } from './saturation.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const RUNS_MAX = 3
const SECONDS = 10
const TOPIC = 'hooked'
const WEBHOOKS = 100
const RECORDS = 1_000
const PER_SECOND = 1_000
const MANY = 1_000
const FAILING_SHARE = 0.1
const ORDERED = 1_000_000
const KEYS = 10_000
const TIMEOUT_MS = 900_000

/** Measures webhook throughput, latency, ordering and isolation from failing receivers. */
export const webhooksSuite: Suite = { name: 'webhooks', title: 'Webhooks', run: runWebhooks }

async function runWebhooks(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const seconds = Math.ceil(SECONDS * plan.scale)
  const each = { kind: 'each', perSecond: PER_SECOND, seconds, failingShare: 0 } as const
  for (let run = 0; run < Math.min(plan.runs, RUNS_MAX); run++) {
    await measure(plan, samples, 'client', { kind: 'client', seconds })
    const records = Math.ceil(RECORDS * plan.scale)
    await measureBroker(plan, samples, 'all', { kind: 'all', webhooks: WEBHOOKS, records })
    await measureBroker(plan, samples, 'steady', { ...each, webhooks: WEBHOOKS })
    await measureBroker(plan, samples, 'healthy', { ...each, webhooks: MANY })
    await measureBroker(plan, samples, 'failing', { ...each, webhooks: MANY, failingShare: FAILING_SHARE })
    const ordered = Math.ceil(ORDERED * plan.scale)
    if (run === 0)
      await measureBroker(plan, samples, 'ordered', { kind: 'ordered', keys: KEYS, records: ordered })
    plan.log(`  webhooks: run ${run + 1}: ${Math.round(samples.of('ours', 'all').at(-1)!)} deliveries/s`)
  }
  return { sections: [deliveries(samples), latencies(samples), isolation(samples), order(samples)] }
}

type BrokerTask = Exclude<WebhooksTask, { kind: 'client' }>
type WithoutTarget<Task> = Task extends BrokerTask ? Omit<Task, 'bootstrap' | 'http' | 'topic'> : never

async function measureBroker(
  plan: Plan,
  samples: Samples,
  what: string,
  task: WithoutTarget<BrokerTask>,
): Promise<void> {
  const [http = 0] = await freePorts(1)
  const settings = { 'http.listener': `127.0.0.1:${http}`, 'egress.allowed.networks': '127.0.0.0/8' }
  const broker = await RunningPeer.start(plan.ours, plan.directory, settings)
  try {
    await broker.createTopic(TOPIC, 1)
    const target = { bootstrap: broker.bootstrap, http, topic: TOPIC }
    await measure(plan, samples, what, { ...target, ...task } as WebhooksTask)
    samples.add('ours', `${what}, MiB`, broker.residentMib())
  } finally {
    await broker.remove()
  }
}

async function measure(_plan: Plan, samples: Samples, what: string, task: WebhooksTask): Promise<void> {
  const args = [builtFile('bench/load/webhooks-main.js'), JSON.stringify(task)]
  const load = async (): Promise<WebhooksOutcome> =>
    (await runJson<WebhooksOutcome>(process.execPath, args, { timeoutMs: TIMEOUT_MS }))[0]!
  const { saturation, ...outcome } =
    task.kind === 'each' ? await watchDeliveries(task, load) : { ...(await load()), saturation: null }
  samples.add('ours', what, outcome.perSecond)
  samples.add(what, 'p50', outcome.p50Ms, saturation)
  samples.add(what, 'p99', outcome.p99Ms, saturation)
  samples.add('ours', `${what}, inversions`, outcome.inversions ?? 0)
}

function watchDeliveries(
  { perSecond, seconds, failingShare }: Extract<WebhooksTask, { kind: 'each' }>,
  load: () => Promise<WebhooksOutcome>,
) {
  // Only healthy webhooks count deliveries. One `failingShare` of the webhooks hangs, and another returns errors.
  return watchSaturation(perSecond * (1 - 2 * failingShare), async () => {
    const outcome = await load()
    return { ...outcome, seconds, count: outcome.perSecond * seconds }
  })
}

function deliveries(samples: Samples): Section {
  return {
    title: 'Deliveries',
    reference: 'undici alone',
    rows: [
      {
        what: `${WEBHOOKS} webhooks, each gets every record`,
        unit: 'deliveries/s',
        ours: samples.of('ours', 'all'),
        theirs: samples.of('ours', 'client'),
        bars: [{ of: 'value', atLeast: 5_000 }],
      },
    ],
    notes: [
      `${RUNS_MAX} runs. Signed requests with 1 KB records go to one Node receiver, which shares two cores with the broker. A delivery counts when ` +
        "the request is fully received; attempts are persisted shortly afterwards. The reference is the broker's HTTP client without a " +
        'log or persistence, in the same process as the receiver.',
    ],
  }
}

function latencies(samples: Samples): Section {
  return {
    title: 'Delivery latency',
    reference: null,
    rows: [
      {
        what: 'p50',
        unit: 'ms',
        ...samples.figures('p50', 'steady'),
        bars: [{ of: 'value', atMost: 10 }],
      },
      {
        what: '99 % within',
        unit: 'ms',
        ...samples.figures('p99', 'steady'),
        bars: [{ of: 'value', atMost: 100 }],
      },
    ],
    notes: [
      `${PER_SECOND.toLocaleString('en')} records per second, each matching the header filter of one of ${WEBHOOKS} webhooks. Timed from produce to receipt.`,
    ],
  }
}

function isolation(samples: Samples): Section {
  return {
    title: 'Isolation from failing webhooks',
    reference: 'all healthy',
    rows: [
      {
        what: '99 % within',
        unit: 'ms',
        ...samples.figures('p99', 'failing', 'healthy'),
        bars: [{ of: 'ratio', atMost: 2 }],
      },
      {
        what: 'p50',
        unit: 'ms',
        ...samples.figures('p50', 'failing', 'healthy'),
      },
      {
        what: 'memory of the broker',
        unit: 'MiB',
        ours: samples.of('ours', 'failing, MiB'),
        theirs: samples.of('ours', 'healthy, MiB'),
      },
    ],
    notes: [
      `The same load with ${MANY.toLocaleString('en')} webhooks. A tenth hang until the 30 s timeout, and a tenth return 500. Results cover the healthy ones.`,
    ],
  }
}

function order(samples: Samples): Section {
  return {
    title: 'Per-key ordering',
    reference: null,
    rows: [
      {
        what: 'ordering violations',
        unit: 'records',
        ours: samples.of('ours', 'ordered, inversions'),
        bars: [{ of: 'value', atMost: 0 }],
      },
      { what: 'all', unit: 'records/s', ours: samples.of('ours', 'ordered') },
    ],
    notes: [
      `One run. ${ORDERED.toLocaleString('en')} records of ${KEYS.toLocaleString('en')} keys for one webhook with \`ordering\` by key and 100 requests at a time. A tenth of the keys fails: ` +
        'half of their records succeed on the third attempt, and the rest exhaust their retries.',
    ],
  }
}
