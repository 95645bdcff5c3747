import type { Harness } from './define-harness.ts'

interface Entry {
  readonly summary: string
  readonly load: () => Promise<{ readonly harness: Harness }>
  /** The arguments of each run of `npm run test:long`. Default: one run without arguments. */
  readonly long?: readonly string[]
}

export const HARNESSES: Readonly<Record<string, Entry>> = {
  cluster: {
    summary: 'simulate whole clusters under network, disk and process faults',
    load: () => import('../simulation/cluster/harness.ts'),
    long: ['--runs 100', '--tiered --runs 100', '--mutants'],
  },
  raft: {
    summary: 'simulate Raft and check its safety properties',
    load: () => import('../simulation/raft/harness.ts'),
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
    long: ['', '--encrypted', '--mutants'],
  },
  effects: {
    summary: 'simulate the output buffers of state machines under faults',
    load: () => import('../simulation/effects/harness.ts'),
    long: ['', '--mutants'],
  },
  lifecycle: {
    summary: 'simulate operators who tier, erase, back up, restore and roll back under faults',
    load: () => import('../simulation/lifecycle/harness.ts'),
    long: ['--runs 1000', '--mutants'],
  },
  links: {
    summary: 'simulate two clusters that mirror, promote and fail back under faults',
    load: () => import('../simulation/links/harness.ts'),
    long: ['--runs 200'],
  },
  webhooks: {
    summary: 'simulate webhook delivery under faults',
    load: () => import('../simulation/webhooks/harness.ts'),
    long: ['', '--mutants'],
  },
  schedules: {
    summary: 'check cron schedules against an oracle in unusual time zones',
    load: () => import('../simulation/schedules/harness.ts'),
  },
  fuzz: {
    summary: 'fuzz the parsers and request handlers',
    load: () => import('../fuzz/harness.ts'),
    long: ['--minutes 20'],
  },
  sessions: {
    summary: 'fuzz authentication and authorization',
    load: () => import('../fuzz/sessions/harness.ts'),
    long: ['--runs 1000', '--services --runs 20', '--mutants'],
  },
  differential: {
    summary: 'compare the responses of the group protocols with those of Apache Kafka',
    load: () => import('../fuzz/differential/harness.ts'),
  },
  'redis-differential': {
    summary: 'compare the replies to random commands, transactions and scripts with those of Redis',
    load: () => import('../fuzz/redis/harness.ts'),
    long: ['', '--operations 50000 --mutants'],
  },
  owners: {
    summary: "check that services enforce their owners' permissions",
    load: () => import('../integration/authorization/harness.ts'),
    long: ['', '--mutants'],
  },
  crash: {
    summary: 'kill, restart and upgrade real brokers under load',
    load: () => import('../process/crash/harness.ts'),
    long: [
      '',
      '--brokers 3',
      '--workload exactly-once',
      '--tiered',
      '--tiered --brokers 3',
      '--tiered --workload exactly-once',
      '--tiered --workload exactly-once --brokers 3',
      '--encrypted',
      '--encrypted --brokers 3',
      '--workload groups --runs 20',
      '--workload groups --brokers 3',
      '--workload groups --brokers 3 --runs 6 --mutants',
      '--workload service',
      '--workload limits --runs 20',
      '--workload counters --runs 20',
      '--workload counters --brokers 3 --runs 20',
      '--workload jobs',
      '--workload jobs --brokers 3',
      '--workload jobs --runs 12 --mutants',
      '--workload outbox',
      '--workload outbox --runs 6 --seed 1 --mutants',
      '--workload scheduling --runs 20',
      '--workload webhooks --runs 20',
      '--workload backup-restore --runs 20',
      '--workload standby',
      '--workload standby --runs 4 --seed 7 --mutants',
      '--workload links --runs 20',
      '--workload links --runs 1 --seed 1 --mutants',
      '--workload rolling --runs 20',
      '--workload drain --partitions 1000 --runs 1',
      '--workload releases',
      '--workload releases --mutants',
      '--workload leader-changes',
      '--workload leader-changes --changes 150 --mutants',
    ],
  },
  chaos: {
    summary: 'run a real cluster under kills, pauses, network partitions and power failures',
    load: () => import('../process/chaos/harness.ts'),
    long: [
      '--minutes 10',
      '--secure',
      '--power',
      '--tiered',
      '--encrypted',
      '--encrypted --power',
      '--mutants',
    ],
  },
  soak: {
    summary:
      'run a secured cluster with every feature for an hour, and check that its resource usage levels off',
    load: () => import('../process/chaos/soak/harness.ts'),
  },
  hosts: {
    summary: 'run three hosts of two processes with routed clients under faults, and then destroy one host',
    load: () => import('../process/chaos/hosts/harness.ts'),
    long: ['--runs 45', '--mutants'],
  },
  'redis-failover': {
    summary: 'check Redis locks and counters for linearizability under leader kills and network partitions',
    load: () => import('../process/chaos/keyspace/harness.ts'),
    long: ['', '--runs 8 --seed 1 --mutants'],
  },
  hostile: {
    summary: "measure a client's latency while another client abuses the broker",
    load: () => import('../process/hostile/harness.ts'),
  },
  flood: {
    summary: "measure a user's latency while another user floods every service",
    load: () => import('../process/hostile/flood-harness.ts'),
    long: ['', '--endless-scripts'],
  },
  connections: {
    summary: 'measure HTTP throughput over 10,000 connections',
    load: () => import('../process/hostile/connections-harness.ts'),
  },
  'authorization-cost': {
    summary: 'measure the CPU cost of ACLs for the services',
    load: () => import('../process/hostile/authorization-harness.ts'),
    long: ['--runs 100'],
  },
  'scale-compaction': {
    summary: 'measure memory and event loop delay while compacting a large log',
    load: () => import('../scale/compaction-harness.ts'),
  },
  'scale-snapshots': {
    summary: 'measure how cluster snapshots affect produce latency',
    load: () => import('../scale/snapshots-harness.ts'),
  },
  'scale-backup': {
    summary: 'measure a large backup and restore, and their cost to producers',
    load: () => import('../scale/backup-harness.ts'),
  },
  'scale-console': {
    summary: 'measure the load time of the web console, and its cost to producers',
    load: () => import('../scale/console-harness.ts'),
  },
  'scale-memory': {
    summary: "compare the services' memory estimates with the measured heap",
    load: () => import('../scale/service-memory-harness.ts'),
  },
  'scale-timers': {
    summary: 'measure the time and memory that a million timers need',
    load: () => import('../scale/timers-harness.ts'),
  },
  'scale-acls': {
    summary: 'measure authorization checks against large ACL sets',
    load: () => import('../scale/acls-harness.ts'),
  },
}
