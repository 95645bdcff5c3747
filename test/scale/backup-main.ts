import { mkdtemp, rm, statfs } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Repository } from '../../src/backup/repository/repository.ts'
import { openStore } from '../../src/backup/store/open-store.ts'
import { holdProcess, systemEnvironment } from '../../src/base/environment.ts'
import { METADATA_TOPIC } from '../../src/broker/metadata/internal-topics.ts'
import type { Cluster } from '../../src/client/cluster.ts'
import { Producer } from '../../src/client/producer.ts'
import { createTopic } from '../../src/client/topic-admin.ts'
import { compareLogs } from '../crash/drill/comparison.ts'
import { startBroker } from '../support/broker-process.ts'
import { outcomeOf } from '../support/child.ts'
import { freePorts } from '../support/free-ports.ts'
import { openCluster } from '../support/open-cluster.ts'
import { builtFile } from '../support/package-root.ts'
import { median } from '../support/statistics.ts'

/** Backs up and restores many bytes, and tells how long that takes, and what it costs producers. */
const { values } = parseArgs({
  options: {
    gigabytes: { type: 'string', default: '10' },
    seconds: { type: 'string', default: '10' },
    pairs: { type: 'string', default: '9' },
    directory: { type: 'string', default: tmpdir() },
    help: { type: 'boolean', default: false },
  },
})
if (values.help) {
  console.log(`npm run scale:backup -- [--gigabytes 10] [--seconds 10] [--pairs 9] [--directory DIR]

Fills a broker with so many bytes, backs it up to DIR, restores it there, and compares both by digests. Then writes on, in turns alone for so
many seconds and during a backup of all that is new. Needs three times the bytes, and twice what is written then.`)
  process.exit(0)
}

const GB = 1e9
const TOPIC = 'large'
const PARTITIONS = 8
const VALUE_BYTES = 1000
const SENT_MAX = 2_000
const bytes = Number(values.gigabytes) * GB
const { bavail, bsize } = await statfs(values.directory)
if (bavail * bsize < 3.3 * bytes)
  throw new Error(`${values.directory} has too little room: three times the bytes are needed`)

const release = holdProcess()
const directory = await mkdtemp(join(values.directory, 'millrace-scale-'))
const place = join(directory, 'backups')
const [httpPort] = await freePorts(1)
const http = ['--http', `127.0.0.1:${httpPort}`]
const settings = { 'http.listener': `127.0.0.1:${httpPort}` }
const broker = await startBroker({ dataDirectory: join(directory, 'data'), settings })
const cluster = await openCluster(broker.bootstrap)
await createTopic(cluster, { name: TOPIC, partitions: PARTITIONS })
const value = systemEnvironment.randomBytes(VALUE_BYTES)

/** Writes until `isOver`. Returns the bytes of the values. */
async function write(to: Cluster, isOver: (written: number) => boolean): Promise<number> {
  const producer = new Producer(to, { idempotent: true })
  let written = 0
  for (let number = 0; !isOver(written); ) {
    const sent = Array.from({ length: SENT_MAX }, () =>
      producer.send(TOPIC, { key: null, value, partition: number++ % PARTITIONS }),
    )
    await Promise.all(sent)
    written += SENT_MAX * VALUE_BYTES
  }
  await producer.close()
  return written
}

async function timed(...words: readonly string[]): Promise<number> {
  const startMs = performance.now()
  const args = [builtFile('bin/millrace.cjs'), 'backup', ...words]
  const { code, stderr } = await outcomeOf(process.execPath, args, { timeoutMs: 3_600_000 })
  if (code !== 0) throw new Error(`millrace backup ${words.join(' ')}: ${stderr}`)
  return (performance.now() - startMs) / 1_000
}

const say = (what: string, seconds: number): void =>
  console.log(
    `${what} ${values.gigabytes} GB: ${seconds.toFixed(1)} s, ${(bytes / 1e6 / seconds).toFixed(0)} MB/s`,
  )

await write(cluster, (written) => written >= bytes)
say('backed up', await timed('create', place, '--bootstrap', broker.bootstrap, ...http))
say('verified', await timed('verify', place))
const restoredPath = join(directory, 'restored')
say('restored', await timed('restore', place, '--data', restoredPath))

const copy = await startBroker({ dataDirectory: restoredPath })
const restored = await openCluster(copy.bootstrap)
const backup = (await new Repository(await openStore(place, {}, systemEnvironment)).latest())!
const partitions = backup.partitions.filter(({ topic }) => topic !== METADATA_TOPIC)
const { violations, byteLength } = await compareLogs(cluster, restored, partitions)
console.log(`${partitions.length} partitions with ${byteLength} bytes compared: ${violations.length} differ`)
restored.close()
await copy.kill()
await rm(restoredPath, { recursive: true })

/** Writes until `isOver`. Resolves to how much, and for how long. */
async function stretch(isOver: (elapsedMs: number) => boolean): Promise<{ bytes: number; ms: number }> {
  const startMs = performance.now()
  const written = await write(cluster, () => isOver(performance.now() - startMs))
  return { bytes: written, ms: performance.now() - startMs }
}

// A machine's speed changes from one minute to the next: each backup is compared with the seconds before it.
const costs: number[] = []
for (let pair = 0; pair < Number(values.pairs); pair++) {
  const alone = await stretch((elapsedMs) => elapsedMs >= Number(values.seconds) * 1_000)
  let isDone = false
  const backedUp = timed('create', place, '--bootstrap', broker.bootstrap, ...http).finally(() => {
    isDone = true
  })
  const [beside] = await Promise.all([stretch(() => isDone), backedUp])
  const cost = 100 * (1 - (alone.bytes + beside.bytes) / (alone.ms + beside.ms) / (alone.bytes / alone.ms))
  costs.push(cost)
  const [before, during] = [alone, beside].map(({ bytes, ms }) => (bytes / 1e3 / ms).toFixed(0))
  const seconds = (beside.ms / 1_000).toFixed(1)
  console.log(
    `  ${before} MB/s alone, ${during} during a backup of ${seconds} s: ${cost.toFixed(1)} % less in all`,
  )
}
const [middle, least, most] = [median(costs), Math.min(...costs), Math.max(...costs)].map((cost) =>
  cost.toFixed(1),
)
console.log(`with ${values.seconds} s between backups producers write ${middle} % less (${least} to ${most})`)
cluster.close()
await broker.kill()
await rm(directory, { recursive: true, force: true })
release()
