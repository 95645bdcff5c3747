import { runWireLoad } from '../load/wire-load.ts'
import type { Row, Section, Target } from '../report/result.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { contendersOf, type Plan, type Suite, type SuiteOutput } from './suite.ts'

const GROUPS = 1_000
const MEMBERS_PER_GROUP = 10
const HEARTBEAT_MS = 3_000
const SECONDS = 20
const RUNS_MAX = 1
const REBALANCED_MEMBERS = 500
/** The heartbeat interval determines how soon members notice a rebalance. 3 s is the client default. */
const REBALANCE_HEARTBEATS_MS = [1_000, 3_000]

/** Measures heartbeat latency with many consumer groups, and rebalance time of one large group. */
export const groupsSuite: Suite = { name: 'groups', title: 'Groups', run: runGroups }

async function runGroups(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  for (let run = 0; run < Math.min(plan.runs, RUNS_MAX); run++) {
    for (const contender of contendersOf(plan, run)) {
      plan.log(`groups: ${contender.name}`)
      const peer = await RunningPeer.start(contender, plan.directory)
      try {
        await measureRebalances(peer, plan, samples)
        await measureHeartbeats(peer, plan, samples)
      } finally {
        await peer.remove()
      }
    }
  }
  return { sections: [section(plan, samples)] }
}

async function measureHeartbeats(peer: RunningPeer, plan: Plan, samples: Samples): Promise<void> {
  const { name } = peer.contender
  const groups = Math.ceil(GROUPS * plan.scale)
  const outcome = await runWireLoad({
    mode: 'heartbeat',
    port: peer.port,
    groups,
    membersPerGroup: MEMBERS_PER_GROUP,
    heartbeatMs: HEARTBEAT_MS,
    seconds: SECONDS * Math.max(plan.scale, 0.3),
  })
  plan.log(`  ${outcome.heartbeats} heartbeats from ${outcome.members} members, ${outcome.errors} errors`)
  samples.add(name, 'members', outcome.members)
  samples.add(name, 'join', outcome.joinSeconds)
  samples.add(name, 'refused', outcome.errors)
  samples.add(name, 'p50', outcome.p50)
  samples.add(name, 'p99', outcome.p99)
  samples.add(name, 'max', outcome.max)
}

async function measureRebalances(peer: RunningPeer, plan: Plan, samples: Samples): Promise<void> {
  const isOurs = peer.contender === plan.ours
  for (const heartbeatMs of isOurs ? REBALANCE_HEARTBEATS_MS : REBALANCE_HEARTBEATS_MS.slice(0, 1)) {
    const { fromTrigger, fromLastJoin } = await runWireLoad({
      mode: 'rebalance',
      port: peer.port,
      members: Math.max(10, Math.ceil(REBALANCED_MEMBERS * plan.scale)),
      heartbeatMs,
      rounds: Math.min(plan.runs, 3),
    })
    for (const ms of fromTrigger) samples.add(peer.contender.name, `trigger ${heartbeatMs}`, ms / 1000)
    for (const ms of fromLastJoin) samples.add(peer.contender.name, `last join ${heartbeatMs}`, ms / 1000)
  }
}

function section(plan: Plan, samples: Samples): Section {
  const reference = plan.theirs?.name ?? 'Kafka'
  const both = (metric: string) => samples.compare(plan, metric)
  const rebalances = REBALANCE_HEARTBEATS_MS.flatMap((heartbeatMs, index): Row[] => {
    const interval = `heartbeats every ${heartbeatMs / 1000} s`
    const bars: Target[] = [{ of: 'value', atMost: 2 }]
    return [
      {
        what: `500 members, ${interval}: from the join that starts it to the last assignment`,
        unit: 's',
        ...both(`trigger ${heartbeatMs}`),
        ...(index === 0 && { bars }),
      },
      {
        what: `500 members, ${interval}: from the last member's join to the last assignment`,
        unit: 's',
        ...both(`last join ${heartbeatMs}`),
      },
    ]
  })
  return {
    title: 'Heartbeats and rebalances',
    reference,
    rows: [
      { what: 'members connected, of 10,000 in 1,000 groups', unit: '', ...both('members') },
      { what: 'time until all members are assigned', unit: 's', ...both('join') },
      { what: 'heartbeat, p50', unit: 'ms', ...both('p50') },
      { what: 'heartbeat, p99', unit: 'ms', ...both('p99'), bars: [{ of: 'value', atMost: 50 }] },
      { what: 'heartbeat, slowest', unit: 'ms', ...both('max') },
      { what: 'heartbeat errors', unit: '', ...both('refused') },
      ...rebalances,
    ],
    notes: [
      'Classic protocol, one connection per member. All members run in one process, whose delays are included. ' +
        `Each sends a heartbeat every ${HEARTBEAT_MS / 1000} s, evenly staggered, for ${SECONDS} s. In a rebalance, one member joins a stable ` +
        'group of 499. The others notice at their next heartbeat, so the interval (3 s by default) ' +
        'dominates the total. The broker controls only the time after the last join.',
    ],
  }
}
