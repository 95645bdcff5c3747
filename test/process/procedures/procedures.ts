import assert from 'node:assert/strict'
import { commandsIn } from './documented-commands.ts'
import type { Machine, Machines } from './machine.ts'

const DATA = '/var/lib/millrace'
const cluster = (heading: string) => commandsIn('cluster.md', heading)
const scaling = (heading: string) => commandsIn('scaling.md', heading)
const corruption = (heading: string) => commandsIn('corruption.md', heading)
const withId = (command: string, id: number) => command.replace(/node\.id=\d+/, `node.id=${id}`)
const health = (brokerCount: number) => `millrace cluster health --brokers ${brokerCount} --wait 2m`
const peersCommand = (id: number) => withId(cluster('Start brokers on several machines')('start'), id)
const joinCommand = (id: number) => withId(cluster('Grow from one broker to three')('--join'), id)
const singleCommand = () => commandsIn('running.md', 'Start a broker')('millrace start')
const CORRUPT = `printf XXXX | dd of=${DATA}/orders-0/${'0'.repeat(20)}.log bs=1 seek=100 conv=notrunc status=none`

async function startCluster([a, b, c]: Machines, options = ''): Promise<void> {
  await Promise.all([a, b, c].map((one, index) => one.start(`${peersCommand(index + 1)} ${options}`).ready()))
}

/** Writes 100 records to each of two partitions, and creates state in a built-in service. */
async function fill(machine: Machine): Promise<void> {
  await machine.run(`millrace topic create orders --partitions 2
    for partition in 0 1; do seq 100 | millrace produce orders --partition $partition; done
    millrace queue set emails`)
}

/** Checks that the cluster is healthy, has the data of `fill`, and accepts writes. */
async function expectIntact(machine: Machine, brokerCount: number, recordCount = 200): Promise<void> {
  await machine.run(health(brokerCount))
  assert.equal(await machine.run('millrace consume orders --exit-at-end | wc -l'), `${recordCount}\n`)
  assert.match(await machine.run('millrace queue list; millrace job enqueue emails 1'), /emails/)
}

async function growAndShrink([a, b, c, d]: Machines): Promise<void> {
  await a.start(singleCommand()).ready()
  await fill(a)
  await a.stop()
  const grow = cluster('Grow from one broker to three')
  await a.start(grow('millrace start')).ready()
  await Promise.all([b.start(joinCommand(2)).ready(), c.start(joinCommand(3)).ready()])
  await a.run(`${grow('partition move')}\n${grow('cluster health')}`)

  const upgrade = commandsIn('upgrades.md', 'Rolling upgrade')
  for (const [index, machine] of [a, b, c].entries()) {
    await machine.stop()
    machine.start(peersCommand(index + 1))
    await machine.run(commandsIn('upgrades.md', 'Rolling restart').blocks[0]!)
  }
  await a.run(upgrade.blocks[0]!)

  const decommission = scaling('Remove a broker').blocks[0]!
  await a.fails(decommission, /add a broker first/)
  await d.start(joinCommand(4)).ready()
  await a.run(scaling('Add a broker').blocks[0]!)
  const move = scaling('Rebalance and move partitions')
  for (const part of ['config set', '--yes', 'move orders:0', '--cancel']) await a.run(move(part))
  await a.run(`${move('move orders:0')} --wait 2m\n${move('transfer')}\n${move('elect')}`)
  const pause = scaling('Take a broker out of service')
  await a.run(`${pause('maintenance')}\nmillrace broker maintenance 3 ${pause('--disable')}`)
  await a.run(`${pause('drain')}\nmillrace broker drain 3 ${pause('--cancel')}\n${move('--yes')}`)
  await a.run(decommission)
  await c.stop()
  await expectIntact(a, 3)
}

async function replaceDisks(machines: Machines): Promise<void> {
  const [a, b, c, d] = machines
  await startCluster(machines)
  await fill(a)
  const replace = commandsIn('cluster-recovery.md', 'Replace a disk or a machine')
  await a.loseDisk()
  a.start(replace('millrace start'))
  await a.run(`${replace('broker replace')}\n${replace('cluster health')}`)
  // The page allows this once the health check has passed.
  await c.stop('SIGKILL')
  // The output can start with a note that the command waits for the killed broker.
  assert.match(await b.run('millrace consume orders --exit-at-end | wc -l'), /^200$/m)

  // The stopped broker returns at another address.
  await d.run('mv c.example/* /var/lib')
  await d.start(joinCommand(3)).ready()
  await expectIntact(d, 3)

  await a.loseDisk()
  await a.start(replace('millrace start').replace('--set node.id=1', '')).ready()
  await b.run(`until millrace cluster describe --json | grep -q '"online":false'; do sleep 1; done`)
  await b.run(replace.blocks[1]!)
  await expectIntact(a, 3)
}

async function recoverQuorum(machines: Machines, processCount: number): Promise<void> {
  const [a, b, c] = machines
  await startCluster(machines, `--processes ${processCount}`)
  await fill(a)
  await a.run(health(3 * processCount))
  await Promise.all([b.loseDisk(), c.loseDisk()])
  await a.stop()
  const lost = processCount === 1 ? [2, 3] : [2, 1002, 3, 1003]
  const option = processCount === 1 ? '' : ` --lost-brokers ${lost.join()}`
  const recover = commandsIn('cluster-recovery.md', 'Recover from a lost quorum')
  await a.fails(recover('unsafe-recover') + option, /dry run/)
  await a.run(recover('--yes') + option)
  await a.start().ready()
  for (const machine of [b, c]) machine.start()
  for (const id of lost) await a.run(`millrace broker replace ${id}`)
  await expectIntact(a, 3 * processCount)
  // The recovered partitions must have regained their redundancy.
  await a.loseDisk()
  assert.equal(await b.run('millrace consume orders --exit-at-end | wc -l'), '200\n')
}

async function restoreCluster(machines: Machines): Promise<void> {
  const [a, b, c] = machines
  const backup = (heading: string) => commandsIn('backup.md', heading)
  await startCluster(machines)
  await fill(a)
  for (const heading of ['Back up and restore a broker', 'Encrypt backups'])
    await a.run(backup(heading).blocks[0]!)
  for (const heading of ['Rotate the backup key', 'Delete old backups'])
    await a.run(commandsIn('backup-repository.md', heading).blocks[0]!)
  const time = new Date().toISOString()
  await a.run(
    'millrace topic delete orders; millrace backup create ~/encrypted-backups --key-file new-backup.key',
  )
  await Promise.all([a, b, c].map((machine) => machine.stop()))
  for (const machine of [a, b, c]) await machine.run(`mv ${DATA} /var/lib/old`)
  const restore = backup('Restore a cluster or a point in time')
  await a.run(
    restore('restore')
      .replace(/s3:\S+/, '~/encrypted-backups --key-file new-backup.key')
      .replace(/(?<=--until )\S+/, time),
  )
  await startCluster(machines)
  await a.run(restore('cluster health'))
  await expectIntact(b, 3)
  await a.fails('millrace backup create ~/millrace-backups', /separate repository/)

  await Promise.all([a, b, c].map((machine) => machine.stop()))
  const marker = cluster('Delete a cluster')('.member').replace('DIRECTORY', DATA)
  for (const machine of [a, b, c]) await machine.run(`rm -r ${DATA} ${marker}`)
  await startCluster(machines)
  await fill(a)
}

async function repairBroker([a]: Machines): Promise<void> {
  await a.start(singleCommand()).ready()
  await fill(a)
  await a.stop('SIGKILL')
  const journal = `${DATA}/${corruption('The journal is missing or corrupt')('raft')}`
  await a.run(`printf XXXX | dd of=${DATA}/raft.journal bs=1 seek=100 conv=notrunc`)
  await a.fails(singleCommand(), /journal/)
  await a.run(`mv ${journal} /var/lib`)
  await a.start().ready()
  await expectIntact(a, 1)

  await a.stop()
  await a.run(CORRUPT)
  const repair = corruption('Consumers get CORRUPT_MESSAGE or CRC errors')
  await a.fails(repair('log check'), /orders-0/)
  await a.fails(repair('--accept-loss'), /dry run/)
  await a.run(repair('--yes'))
  await a.start().ready()
  await a.run('seq 50 | millrace produce orders --partition 0')
  await expectIntact(a, 1, 150)

  await a.stop()
  await a.run(`rm -r ${DATA}/orders-0`)
  await a.start().ready()
  await a.logs(/partition directory is missing/)
  await a.stop()
  const discard = corruption('A partition directory is missing')
  await a.fails(discard('--accept-loss'), /dry run/)
  await a.run(discard('--yes'))
  await a.start().ready()
  await expectIntact(a, 1, 100)
}

async function repairReplicas(machines: Machines): Promise<void> {
  const [a, b, c] = machines
  await startCluster(machines)
  await fill(a)
  const repair = corruption('Consumers get CORRUPT_MESSAGE or CRC errors')
  await a.run(`${health(3)}\n${CORRUPT}\n${repair('transfer')}`)
  const rebuild = async (machine: Machine) => {
    await machine.stop()
    await machine.run(`mv ${DATA}/orders-0 /var/lib`)
    await machine.start().ready()
    await machine.run(health(3))
  }
  await rebuild(a)
  await a.run('millrace partition transfer orders:0 --to 1')
  await expectIntact(a, 3)

  await a.run(`seq 50 | millrace produce orders --partition 0\n${health(3)}`)
  await Promise.all([a, b, c].map((machine) => machine.stop()))
  for (const machine of [a, b, c]) await machine.run(CORRUPT)
  await startCluster(machines)
  await a.stop()
  await a.run(repair('--yes'))
  await a.start().ready()
  // The scrubbers of the other brokers have not found the damage yet.
  await a.run(`${health(3)}\nmillrace partition transfer orders:0 --to 1`)
  for (const machine of [b, c]) await rebuild(machine)
  await a.run(repair('transfer'))
  await expectIntact(a, 3, 150)
}

async function recoverProcess(machines: Machines): Promise<void> {
  const [a, , c] = machines
  await startCluster(machines, '--processes 2')
  await fill(a)
  await c.stop()
  await c.run(`rm -r ${DATA}/processes/1`)
  await c.start().logs(/missing or empty/)
  await c.run(`rm ${DATA}/${commandsIn('processes.md', 'Recover from a missing directory')('process-count')}`)
  c.start()
  await a.run('millrace broker replace 1003')
  await expectIntact(a, 6)
}

async function encryptCluster(machines: Machines): Promise<void> {
  const [a, b, c] = machines
  const encryption = (heading: string) => commandsIn('encryption.md', heading)
  const local = (command: string) => command.replaceAll('/etc/millrace', '/var/lib')
  const setUp = encryption('Encrypt a broker')
  const options = `${local(/--set .*/.exec(setUp('start'))![0])} --set log.encryption.key.reload.interval.ms=1000`
  const metric = (sample: string) =>
    `until curl -s localhost:9644/metrics | grep -x '${sample}'; do sleep 1; done`
  await startCluster(machines)
  await fill(a)
  for (const [index, machine] of [a, b, c].entries()) {
    await machine.stop()
    await machine.run(local(setUp('openssl')))
    await machine.start(`${peersCommand(index + 1)} ${options}`).run(health(3))
  }
  const [rotate, retire] = encryption('Rotate the key').blocks
  for (const machine of [a, b, c]) {
    await machine.run(local(rotate!))
    await machine.logs(/encryption key rotated/)
    await machine.run('sed -i 2d /var/lib/data.key')
  }
  await a.run(retire!)
  for (const machine of [a, b, c]) await machine.run(metric('millrace_encryption_unencrypted_bytes 0'))
  await Promise.all([a, b, c].map((machine) => machine.stop()))

  await c.run(local(setUp('openssl')))
  await c.fails(`${peersCommand(3)} ${options}`, /key/)
  await c.loseDisk()
  for (const machine of [a, b, c]) machine.start()
  await a.ready()
  await a.run(encryption('Recover from a lost key')('broker replace').replace('ID', '3'))
  await expectIntact(a, 3)
}

async function secureCluster([a, b, c]: Machines): Promise<void> {
  const secrets = (heading: string) => commandsIn('secrets.md', heading)
  for (const [index, host] of ['a', 'b', 'c'].entries())
    await a.run(`millrace security init --broker ${index + 1} --host ${host}.example`)
  await a.run('echo export MILLRACE_COMMAND_CONFIG=millrace-security/client.properties > .profile')
  for (const [index, machine] of [a, b, c].entries()) {
    const config = `millrace-security/broker${['', '-2', '-3'][index]}.properties`
    machine.start(`millrace start --config ${config} --data ${DATA}`)
  }
  await a.run(health(3))
  await fill(a)
  const saveWebhook = `millrace webhook set shop https://shop.example/ --topic orders --secret whsec_${'A'.repeat(32)}`
  await a.run(saveWebhook)
  const key = 'millrace-security/secrets.key'
  for (const change of [`${secrets('Stored secrets')('openssl')} >> ${key}`, `sed -i '1{h;d};$G' ${key}`]) {
    await a.run(change)
    for (const machine of [a, b, c]) {
      await machine.stop()
      await machine.start().run(commandsIn('upgrades.md', 'Rolling restart').blocks[0]!)
    }
  }
  await a.run(saveWebhook)
  await expectIntact(a, 3)
}

/** The procedures that can lose data or stop a cluster. */
export const PROCEDURES: Readonly<Record<string, (machines: Machines) => Promise<void>>> = {
  'grow-and-shrink': growAndShrink,
  'replace-disks': replaceDisks,
  'recover-quorum': (machines) => recoverQuorum(machines, 1),
  'recover-quorum-with-processes': (machines) => recoverQuorum(machines, 2),
  'recover-process': recoverProcess,
  'restore-cluster': restoreCluster,
  'encrypt-cluster': encryptCluster,
  'secure-cluster': secureCluster,
  'repair-broker': repairBroker,
  'repair-replicas': repairReplicas,
}
