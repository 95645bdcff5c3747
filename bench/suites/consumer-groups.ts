import { uniqueName } from '../../test/support/data/unique-names.ts'
import { runWireLoad } from '../load/wire-load.ts'
import type { ConsumerHeartbeatOutcome, ConsumerJoinOutcome } from '../load/wire-load-task-types.ts'
import type { Row, Section, Target } from '../report/result.ts'
import { settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { inRunOrder, type Plan, type Suite, withPeers } from './suite.ts'

const GROUPS = 1_000
const MEMBERS_PER_GROUP = 10
const HEARTBEAT_SECONDS = 20
const LARGE_GROUP_MEMBERS = 1_000
const PARTITIONS_PER_MEMBER = 5
const NO_MORE_THAN_KAFKA: readonly Target[] = [{ of: 'ratio', atMost: 1 }]
const NONE: readonly Target[] = [{ of: 'value', atMost: 0 }]

/** Measures the consumer group protocol (KIP-848): a join to one large group, and heartbeats of many groups. */
export const consumerGroupsSuite: Suite = {
  name: 'consumer-groups',
  title: 'Consumer groups (KIP-848)',
  run: async (plan) => ({ sections: [await measureJoin(plan), await measureHeartbeats(plan)] }),
}

/** Runs `load` on fresh brokers in turn. Returns a function that gives both brokers' values of a metric. */
async function compare<Metric extends string>(
  plan: Plan,
  partitions: number,
  load: (target: {
    port: number
    pid: number
    topic: string
    partitions: number
  }) => Promise<Record<Metric, number>>,
): Promise<(metric: Metric) => Pick<Row, 'ours' | 'theirs'>> {
  const samples = new Samples()
  const topic = uniqueName('load')
  await withPeers(plan, {}, async (peers) => {
    for (const peer of peers) await peer.createTopic(topic, partitions)
    for (let run = 0; run < plan.runs; run++)
      for (const { contender, port, pid } of inRunOrder(plan, run, peers)) {
        await settleDisk()
        const outcome = await load({ port, pid, topic, partitions })
        plan.log(`  consumer groups, run ${run + 1}, ${contender.name}: ${JSON.stringify(outcome)}`)
        for (const [metric, value] of Object.entries<number>(outcome))
          samples.add(contender.name, metric, value)
      }
  })
  return (metric) => samples.compare(plan, metric)
}

async function measureJoin(plan: Plan): Promise<Section> {
  const membersPerGroup = Math.max(2, Math.ceil(LARGE_GROUP_MEMBERS * plan.scale))
  const both = await compare<keyof ConsumerJoinOutcome>(
    plan,
    membersPerGroup * PARTITIONS_PER_MEMBER,
    (target) => runWireLoad({ mode: 'consumer-join', ...target, groups: 1, membersPerGroup }),
  )
  return {
    title: '1,000 members on 5,000 partitions',
    reference: plan.theirs?.name ?? 'Kafka',
    rows: [
      { what: 'time until the first 999 members are stable', unit: 's', ...both('formSeconds') },
      { what: 'one more join: response time', unit: 'ms', ...both('joinMs') },
      {
        what: 'one more join: time until stable',
        unit: 's',
        ...both('stableSeconds'),
        bars: NO_MORE_THAN_KAFKA,
      },
      { what: 'one more join: broker CPU', unit: 's', ...both('cpuSeconds') },
      { what: 'partitions moved to the new member', unit: '', ...both('moved') },
      { what: 'other partitions revoked', unit: '', ...both('needless'), bars: NONE },
    ],
    notes: [
      'Default configs and the uniform assignor. A group is stable when all members have the same epoch and every ' +
        'partition is assigned. Members learn of a change at their next heartbeat, so the interval (5 s) dominates.',
    ],
  }
}

async function measureHeartbeats(plan: Plan): Promise<Section> {
  const groups = Math.ceil(GROUPS * plan.scale)
  const seconds = HEARTBEAT_SECONDS * Math.max(plan.scale, 0.3)
  const both = await compare<keyof ConsumerHeartbeatOutcome>(plan, MEMBERS_PER_GROUP, (target) =>
    runWireLoad({
      mode: 'consumer-heartbeat',
      ...target,
      groups,
      membersPerGroup: MEMBERS_PER_GROUP,
      seconds,
    }),
  )
  return {
    title: '10,000 members in 1,000 groups',
    reference: plan.theirs?.name ?? 'Kafka',
    rows: [
      { what: 'time until all groups are stable', unit: 's', ...both('formSeconds') },
      { what: 'heartbeat, p50', unit: 'ms', ...both('p50') },
      { what: 'heartbeat, p99', unit: 'ms', ...both('p99'), bars: NO_MORE_THAN_KAFKA },
      { what: 'heartbeat, slowest', unit: 'ms', ...both('max') },
      { what: 'broker CPU per heartbeat', unit: 'µs', ...both('cpuMicroseconds') },
      { what: 'heartbeat errors', unit: '', ...both('errors'), bars: NONE },
    ],
    notes: [
      'One connection per member. All members run in one process, whose delays are included. ' +
        `They join evenly over 5 s, and their heartbeats are measured for ${HEARTBEAT_SECONDS} s once all groups are stable.`,
    ],
  }
}
