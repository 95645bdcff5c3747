import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { Cluster } from './cluster.ts'
import * as guide from './guide-steps.ts'
import { shell } from './kubectl.ts'
import { Ledger } from './ledger.ts'
import * as monitoring from './monitoring-steps.ts'

/* The life of a release on a real Kubernetes. Runs in sandbox.sh, and prints one line for each step. */

process.chdir(tmpdir())
const cluster = new Cluster()
const ledger = new Ledger()

/** Runs a step. If `reader` names a pod, that pod must then read every acknowledged record. */
async function step(name: string, reader: string | null, work: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now()
  await work()
  const seconds = Math.round((performance.now() - startMs) / 1_000)
  console.log(`${name}: ${seconds} s${reader === null ? '' : `; ${await ledger.check(reader)}`}`)
}

async function main(): Promise<void> {
  await step('start Kubernetes', null, async () => {
    await cluster.start()
    await Promise.all([1, 2, 3].map((node) => cluster.addNode(node)))
  })
  await step('install', null, () => guide.install(cluster))
  await step('connect an application', null, guide.connectApplication)
  for (const [name, work] of Object.entries({
    write: () => ledger.start('millrace-0', resolve('billing')),
    scrape: monitoring.scrape,
    'scale workers': monitoring.scaleWorkers,
    'scale consumers': monitoring.scaleConsumers,
    'kill brokers': () => monitoring.failOver(cluster),
    'start backups': guide.startBackups,
    'interrupt backups': () => monitoring.interruptBackups(cluster),
    'delete a pod': guide.deletePod,
    'drain a node': guide.drainNode,
    upgrade: guide.upgrade,
    'add a broker': () => guide.addBroker(cluster),
    'remove a broker': guide.removeBroker,
  }))
    await step(name, 'millrace-0', work)
  await ledger.stop()
  await step('restore', 'restored-millrace-0', guide.restore)
  await step('delete the clusters', null, guide.deleteClusters)
  await step('install without Helm', null, guide.installWithoutHelm)
  await step('replace a disk', null, () => guide.replaceDisk(cluster))
}

try {
  await main()
  console.log('passed')
  process.exit(0)
} catch (error) {
  const diagnosis = `kubectl get pods -o wide
    kubectl events --types=Warning | tail -n 20
    kubectl logs -l app.kubernetes.io/name=millrace --prefix --tail=15 --ignore-errors`
  console.error(await shell(diagnosis).catch(String), error)
  process.exit(1)
}
