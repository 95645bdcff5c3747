import { DirectoryHealth } from '../../../src/storage/files/directory-health.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { Journal } from '../../../src/storage/journal/journal.ts'
import { bootstrapUsers } from '../../support/brokers/multi-auth-broker.ts'
import { restore } from './check-data-set.ts'
import {
  type DataSet,
  diskWith,
  type Files,
  filesOf,
  loadFiles,
  type Probe,
  type Settings,
  saveFiles,
} from './data-set.ts'
import { KAFKA_SAMPLES, untilErased } from './kafka-samples.ts'
import { SERVICE_SAMPLES } from './service-samples.ts'
import { Site, Workspace } from './site.ts'
import { HOUR_MS, MINUTE_MS, READ_MS, START_MS } from './timeline.ts'

const SETTINGS: Settings = {
  listeners: 'PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0',
  ...Object.fromEntries(
    ['http', 'resp', 'peer', 'webhook.portal'].map((name) => [`${name}.listener`, '127.0.0.1:0']),
  ),
  'listener.security.protocol.map':
    'PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,HTTP:SASL_PLAINTEXT,RESP:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:admin;User:ANONYMOUS',
  'delegation.token.secret.key': 'the secret of the data set',
  // A second broker on the same host gets no replicas by itself, so it can leave again.
  'broker.host.id': 'host',
  'remote.storage.url': '/archive',
  'remote.storage.key.file': '/etc/archive.key',
  'remote.delete.delay.ms': '1000',
  'log.retention.check.interval.ms': '1000',
  'log.cleaner.backoff.ms': '1000',
  'connections.max.idle.ms': `${HOUR_MS}`,
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'service.partitions': 'rate-limiter:2,counters:2,delayed:1,jobs:2,webhooks:1',
  'group.max.session.timeout.ms': `${HOUR_MS}`,
  ...Object.fromEntries(
    ['consumer', 'share', 'streams'].flatMap((type) =>
      ['session', 'max.session'].map((name) => [`group.${type}.${name}.timeout.ms`, `${HOUR_MS}`]),
    ),
  ),
}

const KEYS: Files = Object.fromEntries(
  ['archive', 'backup', 'data'].map((name) => [
    `/etc/${name}.key`,
    Buffer.from(Buffer.alloc(32, name).toString('base64')),
  ]),
)

const BACK_UP = 'backup create ~/backups --key-file ~/etc/backup.key'

/** Uses every feature on one broker, and resolves to the copies of its data and to its responses. */
export async function writeDataSet(): Promise<DataSet> {
  const space = new Workspace(START_MS + MINUTE_MS)
  const site = await Site.start(space, await restoredAncestor(), SETTINGS)
  saveFiles(space.directory, KEYS)
  // Some samples need retention, which a restore holds.
  await site.cli('cluster release-retention --yes')
  const requests: Probe[] = []
  for (const [name, sample] of Object.entries({ ...KAFKA_SAMPLES, ...SERVICE_SAMPLES })) {
    requests.push(...(await sample(site)))
    // The later backup is then incremental, and has an erasure to apply.
    if (name === 'tieredStorage') await site.cli(BACK_UP)
  }
  // Rate limit usage and the progress of webhooks are stored with a delay.
  await space.pass(15_000)
  await site.cli(BACK_UP)
  const { fileSystem } = site.broker
  const killed = await filesOf(fileSystem, '/data', '/archive', '/etc')
  const backup = {
    ...loadFiles(space.directory, '/backups'),
    ...(await filesOf(fileSystem, '/archive', '/etc')),
    '/etc/secrets.key': killed['/data/secrets.key']!,
  }
  if (space.environment.wallMs() > READ_MS - 2 * MINUTE_MS)
    throw new Error('the samples took too long: move READ_MS')
  await space.passUntil(READ_MS)
  const probes: [Probe, unknown][] = []
  for (const request of requests) probes.push([request, await site.probe(request)])
  await site.stop()
  space.close()

  const checkpointed = await reopened(
    await withJournalSnapshot(killed),
    READ_MS - 2 * MINUTE_MS,
    SETTINGS,
    checkpoint,
  )
  const withKey = { ...SETTINGS, 'log.encryption.key.file': '/etc/data.key' }
  const encrypted = await reopened(diskWith(checkpointed), READ_MS - MINUTE_MS, withKey, untilEncrypted)
  const copies = {
    killed: { settings: SETTINGS, files: killed },
    checkpointed: { settings: SETTINGS, files: checkpointed },
    encrypted: { settings: withKey, files: encrypted },
    backup: { settings: { ...SETTINGS, 'secrets.key.file': '/etc/secrets.key' }, files: backup },
  }
  return { wallMs: READ_MS, copies, probes }
}

/** Starts the cluster from the backup of an earlier one, because some state only exists after a restore. */
async function restoredAncestor(): Promise<MemoryFileSystem> {
  const space = new Workspace(START_MS)
  const users = { 'security.bootstrap.users': await bootstrapUsers() }
  const site = await Site.start(space, diskWith(KEYS), { ...SETTINGS, ...users })
  for (const namespace of ['global', 'older'])
    await site.http(`POST counters/${namespace}`, [{ name: 'home' }, { name: 'reset' }])
  saveFiles(space.directory, KEYS)
  await site.cli(BACK_UP)
  await site.stop()
  const disk = await restore(space, { ...KEYS, ...loadFiles(space.directory, '/backups') })
  space.close()
  return disk
}

/** Runs a broker on `disk` until `change` resolves, and stops it. */
async function reopened(
  disk: MemoryFileSystem,
  wallMs: number,
  settings: Settings,
  change: (site: Site) => Promise<void>,
): Promise<Files> {
  const space = new Workspace(wallMs)
  const site = await Site.start(space, disk, settings)
  await change(site)
  await site.stop()
  space.close()
  return filesOf(disk, '/data', '/archive', '/etc')
}

/** An erasure of the services' deleted state makes each service write a checkpoint and trim its log. */
async function checkpoint(site: Site): Promise<void> {
  const { id } = await site.http<{ id: string }>('POST erasures', { services: true, confirm: true })
  await untilErased(site, id)
}

function untilEncrypted({ space, broker }: Site): Promise<void> {
  return space.eventually('the encryption of all segments', async () =>
    Object.entries(await filesOf(broker.fileSystem, '/data')).every(
      ([path, bytes]) => !path.endsWith('.log') || bytes.length === 0 || bytes.includes('MILLRACE-AES-CTR'),
    ),
  )
}

/** Compacts the Raft journal into a snapshot, which a broker only does after 8 MiB. */
async function withJournalSnapshot(files: Files): Promise<MemoryFileSystem> {
  const space = new Workspace(START_MS)
  const fileSystem = diskWith(files)
  const options = { fileSystem, environment: space.environment, health: new DirectoryHealth() }
  const journal = await space.done(Journal.open({ ...options, directory: '/data', compactBytes: 1 }))
  const [ref, { term, votedFor }] = [...journal.groups][0]!
  await space.done(journal.durable(journal.append({ type: 'hard-state', ref, term, votedFor })))
  await space.eventually('the snapshot', async () => (await fileSystem.stat('/data/raft.snapshot')) !== null)
  await space.done(journal.abandon())
  space.close()
  return fileSystem
}
