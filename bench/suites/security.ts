import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ManualEnvironment } from '../../src/base/environment.ts'
import type { Caller } from '../../src/model/security/access-control.ts'
import { saltPassword } from '../../src/protocol/scram/keys.ts'
import { AclAuthorizer } from '../../src/security/acl/acl-authorizer.ts'
import { AclStore } from '../../src/security/acl/acl-store.ts'
import { tlsMaterial } from '../../test/support/data/tls-material.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { MemoryAccessStore } from '../../test/support/fakes/memory-access-store.ts'
import { runJson } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import { type LoginOutcome, type LoginTask, userName } from '../load/login-task-types.ts'
import { WireConnection } from '../load/wire-connection.ts'
import { runWireLoad } from '../load/wire-load.ts'
import type { Row, Section } from '../report/result.ts'
import type { Contender } from '../systems/broker-under-test.ts'
import { RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { watchSaturation } from './saturation.ts'
import { contendersOf, type Plan, type Suite, type SuiteOutput } from './suite.ts'

const PARTITIONS = 4
const RECORD_BYTES = 1024
const BYTES = 1e9

/** Rate of the producer whose latency is measured. Each request has one small record and acks=all. */
const WRITES_PER_SECOND = 500
const SECONDS = 8
/** How long the login load runs before and after the measured produce requests. */
const LEAD_SECONDS = 1
const TIMEOUT_MS = 120_000
const ITERATIONS = 4096
const SCRAM_SHA_256 = 1
const SALT_BYTES = 16
const USERS = 2_500
const USERS_PER_REQUEST = 100
const LOGINS = [
  { name: '1,000 SCRAM logins/s', mechanism: 'SCRAM-SHA-256', perSecond: 1_000, users: 1 },
  { name: '200 PLAIN logins/s, new users', mechanism: 'PLAIN', perSecond: 200, users: USERS },
  { name: '200 PLAIN logins/s, one user', mechanism: 'PLAIN', perSecond: 200, users: 1 },
] as const
const WITHOUT_LOGINS = 'alone'
const CONTROL = 'logins at another broker'

const ACL_COUNT = 10_000
const AUTHORIZATION_CHECKS = 2_000_000
const US_PER_MS = 1_000

/**
 * Measures TLS throughput against Kafka, the impact of logins on other clients, and the cost of an ACL check.
 */
export const securitySuite: Suite = { name: 'security', title: 'Security', run: runSecurity }

async function runSecurity(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  await measureTls(plan, samples, contendersOf(plan, 0), BYTES)
  for (let run = 0; run < plan.runs; run++) {
    await measureLogins(plan, samples)
    samples.add('ours', 'question', await measureAuthorization(plan))
    plan.log(`  security: run ${run + 1} of ${plan.runs}`)
  }
  return { sections: [tlsSection(plan, samples), loginSection(samples), authorizationSection(samples)] }
}

/** Produces and consumes `bytes` over TLS on each broker in turn. The samples have the contenders' names. */
export async function measureTls(
  plan: Plan,
  samples: Samples,
  contenders: readonly Contender[],
  bytes: number,
): Promise<void> {
  const { authority, server } = await tlsMaterial()
  const authorityFile = join(plan.directory, 'authority.pem')
  const keystore = join(plan.directory, 'server.pem')
  await writeFile(authorityFile, authority.certificate)
  await writeFile(keystore, `${server.key}\n${server.certificate}`)
  const peers: { readonly peer: RunningPeer; readonly port: number }[] = []
  try {
    for (const contender of contenders) {
      const [port = 0] = await freePorts(1)
      const peer = await RunningPeer.start(contender, plan.directory, {}, { port, keystore })
      peers.push({ peer, port })
    }
    // The first round warms up.
    for (let run = -1; run < plan.runs; run++) {
      const ordered = run % 2 === 0 ? peers : peers.toReversed()
      for (const { peer, port } of ordered)
        await writeAndRead(
          plan,
          peer,
          { port, authority: authorityFile, bytes },
          run < 0 ? new Samples() : samples,
        )
    }
  } finally {
    for (const { peer } of peers) await peer.remove()
  }
}

async function writeAndRead(
  plan: Plan,
  peer: RunningPeer,
  {
    port,
    authority,
    bytes: fullBytes,
  }: { readonly port: number; readonly authority: string; readonly bytes: number },
  samples: Samples,
): Promise<void> {
  const topic = uniqueName('encrypted')
  const recordCount = Math.ceil((fullBytes * plan.scale) / RECORD_BYTES)
  const load = {
    bootstrap: `127.0.0.1:${port}`,
    authority,
    topic,
    recordCount,
    recordBytes: RECORD_BYTES,
  }
  await peer.createTopic(topic, PARTITIONS)
  for (const what of ['produce', 'consume'] as const) {
    const cpuBefore = peer.cpuSeconds()
    const seconds = await plan.load[what](load)
    const cpu = peer.cpuSeconds() - cpuBefore
    const bytes = recordCount * RECORD_BYTES
    samples.add(peer.contender.name, what, bytes / seconds / 1e6)
    samples.add(peer.contender.name, `${what}, CPU`, cpu / (bytes / 1e9))
    plan.log(
      `  TLS ${what}, ${peer.contender.name}: ${(bytes / seconds / 1e6).toFixed(0)} MB/s, ${(cpu / (bytes / 1e9)).toFixed(2)} CPU-s/GB`,
    )
    await settleDisk()
  }
  await peer.deleteTopic(topic)
}

interface LoginBroker {
  readonly broker: RunningPeer
  readonly plain: number
  readonly authenticated: number
}

async function startLoginBroker(plan: Plan): Promise<LoginBroker> {
  const [plain = 0, authenticated = 0] = await freePorts(2)
  const broker = await RunningPeer.start(plan.ours, plan.directory, {
    listeners: `PLAINTEXT://127.0.0.1:${plain},SASL_PLAINTEXT://127.0.0.1:${authenticated}`,
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
  })
  await createUsers(plain)
  return { broker, plain, authenticated }
}

/**
 * Measures produce latency during logins. Clients share the broker's cores, so logins to a second broker
 * serve as the control.
 */
async function measureLogins(plan: Plan, samples: Samples): Promise<void> {
  const measured = await startLoginBroker(plan)
  const control = await startLoginBroker(plan)
  const topic = uniqueName('beside-logins')
  const seconds = SECONDS * plan.scale
  const measureProduce = () =>
    watchSaturation(WRITES_PER_SECOND, async () => {
      const outcome = await runWireLoad({
        mode: 'produce',
        port: measured.plain,
        topic,
        partitions: 1,
        connections: 1,
        inFlight: WRITES_PER_SECOND,
        recordBytes: 100,
        batchRecords: 1,
        batches: Math.ceil(WRITES_PER_SECOND * seconds),
        batchesPerSecond: WRITES_PER_SECOND,
      })
      return { ...outcome, count: outcome.records }
    })
  try {
    await measured.broker.createTopic(topic, 1)
    await measureProduce()
    const alone = await measureProduce()
    samples.add('ours', WITHOUT_LOGINS, alone.p99, alone.saturation)
    for (const { name, ...task } of LOGINS)
      for (const [where, { authenticated }] of [[CONTROL, control] as const, ['ours', measured] as const]) {
        const loggingIn = logIn({ ...task, port: authenticated, seconds: seconds + 2 * LEAD_SECONDS })
        const [{ p99, saturation }, { perSecond }] = await Promise.all([measureProduce(), loggingIn])
        samples.add(where, name, p99, saturation)
        samples.add(where, `${name}: rate`, perSecond)
        plan.log(`  ${name}, ${where}: p99 ${p99.toFixed(2)} ms at ${perSecond.toFixed(0)} logins/s`)
      }
  } finally {
    await measured.broker.remove()
    await control.broker.remove()
  }
}

async function logIn(task: LoginTask): Promise<LoginOutcome> {
  const args = [builtFile('bench/load/login-main.js'), JSON.stringify(task)]
  const [outcome] = await runJson<LoginOutcome>(process.execPath, args, { timeoutMs: TIMEOUT_MS })
  return outcome!
}

/** Creates the benchmark users, each with a different salt. */
async function createUsers(port: number): Promise<void> {
  const connection = await WireConnection.open(port)
  for (let first = 0; first < USERS; first += USERS_PER_REQUEST) {
    const upsertions = await Promise.all(
      Array.from({ length: USERS_PER_REQUEST }, async (_none, index) => {
        const name = userName(first + index)
        const salt = Buffer.alloc(SALT_BYTES, name)
        const saltedPassword = await saltPassword('SCRAM-SHA-256', name, salt, ITERATIONS)
        return { name, mechanism: SCRAM_SHA_256, iterations: ITERATIONS, salt, saltedPassword }
      }),
    )
    const request = { deletions: [], upsertions }
    const { results } = await connection.call('AlterUserScramCredentials', 0, request)
    const failure = results.find(({ errorCode }) => errorCode !== 0)
    if (failure !== undefined) throw new Error(`failed to create a user: ${failure.errorMessage}`)
  }
  connection.close()
}

/** Returns the µs per ACL check, cycling through topics that each match a different ACL. */
async function measureAuthorization(plan: Plan): Promise<number> {
  const store = new MemoryAccessStore()
  const authorizer = new AclAuthorizer(store, { superUsers: new Set(), isAllowedIfNoAcl: false })
  const names = Array.from({ length: ACL_COUNT }, (_none, index) => `topic-${index}`)
  const rules = names.map((name, index) => ({
    type: 'topic' as const,
    pattern: index % 2 === 0 ? ('literal' as const) : ('prefixed' as const),
    name,
    principal: `User:${userName(index % 100)}`,
    host: '*',
    operation: 'read' as const,
    permission: 'allow' as const,
  }))
  await new AclStore(store, new ManualEnvironment()).change(rules, true)
  const callers = Array.from({ length: 100 }, (_none, index): Caller => {
    return { principal: { name: userName(index), scope: null }, clientHost: '10.1.2.3' }
  })
  const authorize = (count: number): number => {
    let allowed = 0
    for (let index = 0; index < count; index++)
      if (authorizer.allows(callers[index % 100]!, 'read', 'topic', names[index % ACL_COUNT]!)) allowed++
    return allowed
  }
  const count = Math.ceil(AUTHORIZATION_CHECKS * plan.scale)
  authorize(count)
  const startMs = performance.now()
  if (authorize(count) !== count) throw new Error('an authorized read was denied')
  return ((performance.now() - startMs) * US_PER_MS) / count
}

function tlsSection(plan: Plan, samples: Samples): Section {
  const reference = plan.theirs?.name ?? 'Kafka'
  const rows = (['produce', 'consume'] as const).flatMap((what): Row[] => [
    {
      what,
      unit: 'MB/s',
      ours: samples.of(plan.ours.name, what),
      theirs: samples.of(reference, what),
      bars: [{ of: 'ratio', atLeast: 1 }],
    },
    {
      what: `${what}, broker CPU`,
      unit: 's/GB',
      ours: samples.of(plan.ours.name, `${what}, CPU`),
      theirs: samples.of(reference, `${what}, CPU`),
      bars: [{ of: 'ratio', atMost: 0.8 }],
    },
  ])
  return {
    title: 'Over TLS',
    reference,
    rows,
    notes: [
      `Records of 1 KiB in ${PARTITIONS} partitions, written with acks=all and then read from the page cache, by one client over TLS 1.3; the ` +
        'same certificate on both brokers.',
    ],
  }
}

function loginSection(samples: Samples): Section {
  const alone: Row = { what: 'without logins', unit: 'ms', ...samples.figures(WITHOUT_LOGINS, 'ours') }
  const rows = LOGINS.flatMap(({ name, perSecond }): Row[] => [
    {
      what: `beside ${name}`,
      unit: 'ms',
      ...samples.figures(name, 'ours', CONTROL),
      bars: [{ of: 'ratio', atMost: 2 }],
    },
    {
      what: 'achieved login rate',
      unit: '/s',
      ours: samples.of('ours', `${name}: rate`),
      bars: [{ of: 'value', atLeast: perSecond * 0.95 }],
    },
  ])
  return {
    title: 'Produce latency during logins, p99',
    reference: CONTROL,
    rows: [alone, ...rows],
    notes: [
      `One client produces ${WRITES_PER_SECOND} unbatched records per second with acks=all, while others log in, each on a new ` +
        'connection. SCRAM: one user whose client caches the salted password. PLAIN: the broker hashes the password of each new user, and caches ' +
        'the result for a repeated user. All processes share the cores, so the reference column sends ' +
        'the same logins to another broker.',
    ],
  }
}

function authorizationSection(samples: Samples): Section {
  return {
    title: 'Authorization checks',
    reference: null,
    rows: [
      {
        what: `${ACL_COUNT.toLocaleString('en')} ACLs`,
        unit: 'µs',
        ours: samples.of('ours', 'question'),
        bars: [{ of: 'value', atMost: 1 }],
      },
    ],
    notes: [
      'Half of the ACLs are literal and half are prefixed. The checks cycle through all topics and 100 users.',
    ],
  }
}
