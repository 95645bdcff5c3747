import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { VERSION } from '../../../src/base/version.ts'
import { run } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { lacksTools } from '../manifests.ts'
import { eventually, type HostName, Hosts } from './hosts.ts'
import { debianLayer, nodeLayer } from './layers.ts'
import { commandsOf, Operator } from './operator.ts'

const TIMEOUT_MS = 1_500_000
const IMAGE = `millrace:${VERSION}`
const REPOSITORY = '/mnt/backups/millrace'
const CONNECT = 'Connect an application and Prometheus'
/** The process of each service, as `pgrep` finds it under either supervisor. */
const PROCESSES = ['millrace start', 'millrace backup schedule', 'millrace outbox relay']

type Supervisor = 'systemd' | 'Compose'

let tarballs: readonly [broker: string, client: string]
let layers: readonly string[]
let hosts: Hosts
let operator: Operator
let booted: HostName[]

/** Boots a new host, and installs what the page says that you need. */
async function provision(host: HostName, supervisor: Supervisor = 'systemd'): Promise<void> {
  await hosts.boot(host)
  booted.push(host)
  for (const file of tarballs) await hosts.copyIn(host, file)
  if (supervisor === 'systemd') {
    await operator.type(`ssh ${host} sudo npm install --global ./millrace-${VERSION}.tgz`)
    return
  }
  const inputs = ['.dockerignore', 'deploy/Containerfile', 'package-lock.json', 'sdk/javascript/package.json']
  for (const path of [...inputs, 'test/deploy/systemd/build-image.sh'])
    await hosts.write(host, path, readFileSync(join(packageRoot, path)))
  await hosts.run(
    host,
    `install -D -t release ~admin/millrace-${VERSION}.tgz
    systemctl enable --now docker
    sh test/deploy/systemd/build-image.sh ${IMAGE}
    rm /usr/local/bin/node
    # Unlike systemd, Docker fails if it cannot raise this limit, as on a machine without CAP_SYS_RESOURCE.
    if ! (ulimit -n 65536); then
      echo "services: { broker: { ulimits: { nofile: $(ulimit -Hn) } } }" |
        install -D -m 0644 /dev/stdin /etc/millrace/compose.override.yaml
    fi`,
  )
}

async function processIds(host: HostName, patterns = PROCESSES): Promise<string> {
  return await hosts.run(host, patterns.map((pattern) => `pgrep -f '^node .*${pattern}'`).join('\n'))
}

async function expectRecovery(brokerCount: number): Promise<void> {
  await operator.type(`millrace cluster health --brokers ${brokerCount} --wait 3m`)
  await operator.expectProgress()
  await operator.expectStored()
}

async function expectRejected(command: string, message: string): Promise<void> {
  expect(await operator.type(`! ${command} 2>&1`)).toContain(message)
}

/** Kills each service of a host, reboots the host and cuts its power. Each service must return on its own. */
async function survivesFailures(host: HostName, brokerCount: number): Promise<void> {
  const whileDown = async (): Promise<void> => {
    if (brokerCount > 1) await operator.expectProgress()
  }
  const failures = {
    kill: async () => await hosts.run(host, `kill -9 ${(await processIds(host)).replaceAll('\n', ' ')}`),
    reboot: async () =>
      await hosts
        .shutDown(host)
        .then(whileDown)
        .then(() => hosts.boot(host)),
    power: async () =>
      await hosts
        .cutPower(host)
        .then(whileDown)
        .then(() => hosts.boot(host)),
  }
  for (const [name, fail] of Object.entries(failures)) {
    await fail()
    await eventually(() => processIds(host))
    await expectRecovery(brokerCount)
    await operator.expectRelayed(name)
    await operator.expectBackup(REPOSITORY)
  }
}

/** Runs the page's commands again, which must restart nothing, and then changes a setting of the brokers. */
async function survivesReinstalling(commands: readonly string[], names: readonly HostName[]): Promise<void> {
  const before = await processIds('a.example')
  await operator.type(...commands)
  expect(await processIds('a.example')).toBe(before)

  const others = await processIds('a.example', PROCESSES.slice(1))
  await operator.type(
    'cp millrace-security/install-1.sh outdated.sh',
    'echo num.partitions=5 >> millrace-security/broker.properties',
    'millrace security init',
  )
  for (const [index, host] of names.entries()) {
    await operator.install(host, index + 1)
    await expectRecovery(names.length)
  }
  await expectRejected('ssh a.example sudo sh < outdated.sh', 'this script is older')
  expect(await operator.type('millrace topic create changed --json')).toContain('"partition_count":5')
  expect(await processIds('a.example', PROCESSES.slice(1))).toBe(others)
}

/** Checks that no service's user can read the secrets of another, and that none runs as root. */
async function expectSeparateUsers(host: HostName): Promise<void> {
  const users = await hosts.run(
    host,
    `ps -o user:20= -p ${(await processIds(host)).trim().replaceAll('\n', ',')}`,
  )
  expect(users.trim().split('\n').sort()).toEqual(['millrace', 'millrace-backup', 'millrace-relay'])
  const readable = async (user: string): Promise<string> =>
    await hosts.run(
      host,
      `cd /; runuser -u ${user} -- find /etc/millrace /var/lib/millrace /mnt/backups -type f -readable -printf '%f\\n' 2> /dev/null |
        grep -vxE 'ca.pem|compose.*|.env' | sort | xargs`,
    )
  expect(await readable('nobody')).toBe('\n')
  expect(await readable('millrace-relay')).toBe('relay.env relay.properties\n')
}

describe.skipIf(process.getuid?.() !== 0 || lacksTools('debootstrap', 'ip', 'nsenter'))(
  'the production page',
  { timeout: TIMEOUT_MS },
  () => {
    beforeAll(async () => {
      const directory = testDirectory()
      const args = ['pack', '.', './sdk/javascript', '--ignore-scripts', '--pack-destination', directory]
      await run('npm', args, { directory: packageRoot, timeoutMs: TIMEOUT_MS })
      tarballs = [
        join(directory, `millrace-${VERSION}.tgz`),
        join(directory, `millrace-client-${VERSION}.tgz`),
      ]
      layers = [await nodeLayer(tarballs), await debianLayer()]
    }, TIMEOUT_MS)

    beforeEach(async () => {
      hosts = new Hosts(testDirectory())
      operator = new Operator(hosts)
      booted = []
      await hosts.create(layers)
      await provision('operator')
    }, TIMEOUT_MS)

    afterEach(async ({ task }) => {
      for (const host of task.result?.state === 'fail' ? booted : []) {
        const logs = "journalctl -u 'millrace*' -n 60; cd /etc/millrace && docker compose logs --tail 30"
        console.log(host, await hosts.run(host, `(${logs}) 2>&1 || true`).catch(String))
      }
      await hosts.destroy()
    }, TIMEOUT_MS)

    it.each(['systemd', 'Compose'] as const)(
      'installs one host under %s, and restores it',
      async (supervisor) => {
        const [init, ...rest] = commandsOf('Install one host')
        const install = [supervisor === 'Compose' ? `${init} --compose ${IMAGE}` : init!, ...rest]
        expect(install.length + commandsOf(CONNECT).length).toBeLessThanOrEqual(8)
        await provision('a.example', supervisor)
        await operator.type(...install)
        await operator.connect(commandsOf(CONNECT), 1)
        await operator.addOutbox()
        await expectSeparateUsers('a.example')
        await survivesFailures('a.example', 1)
        await survivesReinstalling(install, ['a.example'])

        const backedUp = operator.acknowledged()
        await operator.expectBackup(REPOSITORY)
        await hosts.cutPower('a.example')
        await operator.stopWriter()
        await provision('d.example', supervisor)
        await operator.type('millrace security init --production d.example')
        for (const options of ['', `-s -- --restore ${REPOSITORY}`])
          await expectRejected(
            `ssh d.example sudo sh ${options} < millrace-security/install-1.sh`,
            'has the backups of an earlier cluster',
          )
        await operator.type(...commandsOf('Restore a backup'))
        await operator.expectStored(backedUp)
        await operator.expectBackup(`${REPOSITORY}-2`)
        await operator.type('millrace outbox resume')
        await operator.expectRelayed('restored')
        // The application keeps its password and its CA.
        await operator.type('sed -i s/a.example/d.example/g shop.env')
        operator.startWriter()
        await operator.expectProgress()
      },
    )

    it('installs three hosts, and replaces a lost one', async () => {
      const names = ['a.example', 'b.example', 'c.example'] as const
      const install = commandsOf('Install three hosts')
      expect(install.length + commandsOf(CONNECT).length).toBeLessThanOrEqual(12)
      for (const host of names) await provision(host)
      await operator.type(...install)
      await operator.connect(commandsOf(CONNECT), 3)
      await operator.addOutbox()
      await survivesFailures('a.example', 3)
      await survivesReinstalling(install, names)

      await hosts.cutPower('c.example')
      await operator.expectProgress()
      await provision('d.example')
      await operator.type(...commandsOf('Replace a lost host'))
      for (const [index, host] of names.slice(0, 2).entries()) {
        await operator.install(host, index + 1)
        await expectRecovery(3)
      }
      // Writes now need the new host.
      await hosts.cutPower('b.example')
      await operator.expectProgress()
      await operator.expectStored()
      await operator.expectRelayed('replaced')

      // The lost host returns, with the identity and the old data of broker 3.
      await hosts.boot('b.example')
      await hosts.boot('c.example')
      await operator.expectBackup(REPOSITORY)
      await expectRecovery(3)
      expect(await operator.type('millrace broker list')).not.toContain('c.example')
    })

    it('fails the install script if a service does not stay up', async () => {
      await provision('a.example')
      const override = '/etc/systemd/system/millrace.service.d/override.conf'
      await hosts.write('a.example', override, '[Service]\nEnvironment=NODE_OPTIONS=--require=/missing\n')
      await expect(operator.type(...commandsOf('Install one host').slice(0, 2))).rejects.toThrow(
        /Cannot find module '\/missing'.*error: millrace does not stay up/s,
      )
      await hosts.run('a.example', `rm ${override}`)
      await operator.type(...commandsOf('Install one host'))
    })
  },
)
