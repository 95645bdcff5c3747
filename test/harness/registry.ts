import type { Harness } from './define-harness.ts'

interface Entry {
  readonly summary: string
  readonly load: () => Promise<{ readonly harness: Harness }>
  /** The arguments of each run that CI does. The `*.test.ts` files next to a harness run further cases. */
  readonly short: readonly [string, ...string[]]
  /** The arguments of each run of `npm run test:long`. Default: one run without arguments. */
  readonly long?: readonly string[]
}

export const HARNESSES: Readonly<Record<string, Entry>> = {
  cluster: {
    summary: 'simulate whole clusters under network, disk and process faults',
    load: () => import('../simulation/cluster/harness.ts'),
    short: [
      '--runs 2',
      '--known',
      '--brokers 3 --hosts none --workloads consumer-group,share-group,dead-letters',
      '--brokers 3 --hosts jobs --workloads none',
    ],
    long: ['--runs 100', '--mutants'],
  },
  raft: {
    summary: 'simulate Raft and check its safety properties',
    load: () => import('../simulation/raft/harness.ts'),
    short: [
      '--runs 2000',
      '--runs 12000 --mutants --every 8',
      '--model disk --runs 20',
      '--model elections --runs 30',
      '--model fuzzed --runs 300',
      '--model heartbeats --runs 50',
    ],
    long: [
      '--runs 15000',
      '--runs 12000 --mutants',
      '--model fuzzed',
      '--model heartbeats --runs 3000',
      '--model heartbeats --mutants',
      '--model elections --runs 1000',
      '--model elections --mutants',
      '--model disk --runs 400',
      '--model disk --runs 1 --mutants',
    ],
  },
  storage: {
    summary: 'inject disk faults into the storage engine',
    load: () => import('../simulation/storage/harness.ts'),
    short: ['--mutants --every 8'],
    long: ['', '--mutants'],
  },
  effects: {
    summary: 'simulate the outboxes of state machines under faults',
    load: () => import('../simulation/effects/harness.ts'),
    short: ['--runs 2000 --mutants --every 8'],
    long: ['', '--mutants'],
  },
  webhooks: {
    summary: 'simulate webhook delivery under faults',
    load: () => import('../simulation/webhooks/harness.ts'),
    short: ['--runs 500 --mutants --every 7'],
    long: ['', '--mutants'],
  },
  schedules: {
    summary: 'check cron schedules against an oracle in unusual time zones',
    load: () => import('../simulation/schedules/harness.ts'),
    short: ['--years 1 --zones Lord_Howe --patterns 4'],
  },
  fuzz: {
    summary: 'fuzz the parsers and request handlers',
    load: () => import('../fuzz/harness.ts'),
    short: ['--minutes 0.1 --seed 1 --untimed'],
    long: ['--minutes 20'],
  },
  sessions: {
    summary: 'fuzz authentication and authorization',
    load: () => import('../fuzz/sessions/harness.ts'),
    short: ['--runs 15', '--runs 40 --mutants --every 12'],
    long: ['--runs 1000', '--services --runs 20', '--mutants'],
  },
  differential: {
    summary: 'compare the responses of the group protocols with those of Apache Kafka',
    load: () => import('../fuzz/differential/harness.ts'),
    short: [''],
  },
  'redis-differential': {
    summary: 'compare the replies to random commands, transactions and scripts with those of Redis',
    load: () => import('../fuzz/redis/harness.ts'),
    short: ['--operations 20000 --seed 1'],
    long: ['', '--operations 50000 --mutants'],
  },
  owners: {
    summary: "check that services enforce their owners' permissions",
    load: () => import('../integration/authorization/harness.ts'),
    short: ['--mutants --every 12'],
    long: ['', '--mutants'],
  },
  crash: {
    summary: 'kill, restart and upgrade real brokers under load',
    load: () => import('../process/crash/harness.ts'),
    short: [
      '--workload releases',
      '--workload soak --changes 60 --seed 1',
      '--workload counters --brokers 3 --runs 2 --seed 12',
      '--workload groups --brokers 3 --runs 2 --seed 1',
      '--workload jobs --runs 2 --seed 1',
      '--workload jobs --runs 1 --seed 1 --mutant stale',
      '--workload jobs --brokers 3 --runs 2 --seed 1',
      '--workload scheduling --runs 1 --seed 1',
      '--workload webhooks --runs 1 --seed 1',
    ],
    long: [
      '',
      '--brokers 3',
      '--workload exactly-once',
      '--workload groups --runs 20',
      '--workload groups --brokers 3',
      '--workload groups --brokers 3 --runs 6 --mutants',
      '--workload service',
      '--workload limits --runs 20',
      '--workload counters --runs 20',
      '--workload counters --brokers 3 --runs 20',
      '--workload jobs',
      '--workload jobs --brokers 3',
      '--workload jobs --runs 3 --mutants',
      '--workload scheduling --runs 20',
      '--workload webhooks --runs 20',
      '--workload backup-restore --runs 20',
      '--workload rolling --runs 20',
      '--workload drain --partitions 1000 --runs 1',
      '--workload releases',
      '--workload releases --mutants',
      '--workload soak',
      '--workload soak --changes 150 --mutants',
    ],
  },
  chaos: {
    summary: 'run a real cluster under kills, pauses, network partitions and power failures',
    load: () => import('../process/chaos/harness.ts'),
    short: [
      '--runs 1 --seed 12 --secure --lasting 0 --no-deletions',
      '--runs 1 --seed 8 --power --services webhooks,limits,keyspace --lasting 0 --no-deletions',
    ],
    long: ['--minutes 10', '--secure', '--power', '--mutants'],
  },
  'redis-failover': {
    summary: 'check Redis locks and counters for linearizability under leader kills and network partitions',
    load: () => import('../process/chaos/keyspace/harness.ts'),
    short: ['--runs 1 --seed 1'],
    long: ['', '--runs 8 --seed 1 --mutants'],
  },
  hostile: {
    summary: "measure a client's latency while another client abuses the broker",
    load: () => import('../process/hostile/harness.ts'),
    short: ['--only half-open --seconds 0.3 --runs 1'],
  },
  flood: {
    summary: "measure a user's latency while another user floods every service",
    load: () => import('../process/hostile/flood-harness.ts'),
    short: ['--seconds 1 --warm-up 1 --connections 2 --untimed'],
  },
  connections: {
    summary: 'measure HTTP throughput over 10,000 connections',
    load: () => import('../process/hostile/connections-harness.ts'),
    short: ['--seconds 1 --runs 1 --connections 100 --untimed'],
  },
  'authorization-cost': {
    summary: 'measure the CPU cost of ACLs for the services',
    load: () => import('../process/hostile/authorization-harness.ts'),
    short: ['--runs 1 --untimed'],
    long: ['--runs 100'],
  },
  'scale-compaction': {
    summary: 'measure memory and event loop delay while compacting a large log',
    load: () => import('../scale/compaction-harness.ts'),
    short: ['--gigabytes 0.02 --keys 10000'],
  },
  'scale-snapshots': {
    summary: 'measure how cluster snapshots affect produce latency',
    load: () => import('../scale/snapshots-harness.ts'),
    short: ['--seconds 0.5 --partitions 1 --untimed'],
  },
  'scale-backup': {
    summary: 'measure a large backup and restore, and their cost to producers',
    load: () => import('../scale/backup-harness.ts'),
    short: ['--gigabytes 0.02 --seconds 0.5 --pairs 1'],
  },
  'scale-console': {
    summary: 'measure the load time of the web console, and its cost to producers',
    load: () => import('../scale/console-harness.ts'),
    short: ['--count 10 --pages /topics --seconds 0.2 --pairs 1 --untimed'],
  },
  'scale-memory': {
    summary: "compare the services' memory estimates with the measured heap",
    load: () => import('../scale/service-memory-harness.ts'),
    short: [''],
  },
  'scale-timers': {
    summary: 'measure the time and memory that a million timers need',
    load: () => import('../scale/timers-harness.ts'),
    short: ['--count 10000'],
  },
  'scale-acls': {
    summary: 'measure authorization checks against large ACL sets',
    load: () => import('../scale/acls-harness.ts'),
    short: ['--count 100'],
  },
}
