import { readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { parseEnv } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { brokerFileName } from '../../src/cli/security/secure-broker-config.ts'
import { eventually } from '../sdk/scenarios/scenario.ts'
import { BrokerCluster } from '../support/brokers/broker-cluster.ts'
import { findVenvPython, installPython } from '../support/clients/python-environment.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { CELERY_VERSION, CeleryProcess, installCelery, startRedis } from './support.ts'

const GUIDE = readFileSync(join(packageRoot, 'docs/guides/celery.md'), 'utf8')
const EXPORTER = ['prometheus-exporter-celery==0.11.2', `celery==${CELERY_VERSION}`, 'packaging']
const TASKS = `
from celery import Celery
app = Celery("tasks")
app.config_from_object("celeryconfig")
app.conf.beat_schedule = {"tick": {"task": "tasks.tick", "schedule": 0.5}}

@app.task
def tick():
    pass

@app.task
def total(numbers):
    return sum(numbers)`
/** Runs chords until its input ends. It repeats `get`, as the guide advises. */
const PUBLISHER = `
import select, sys
from contextlib import suppress
from celery import chord
from celery.exceptions import TimeoutError
from tasks import total
while not select.select([sys.stdin], [], [], 0)[0]:
    result = chord(total.s([number]) for number in range(5))(total.s())
    while True:
        with suppress(TimeoutError):
            print(result.get(timeout=2))
            break`

/** Returns the code block of the guide that contains `text`. */
const blockWith = (text: string) =>
  Array.from(GUIDE.matchAll(/```.*\n([^`]*)```/g), ([, code]) => code!).find((code) => code.includes(text))!

/** Starts three brokers from `security init`, and a load balancer that prefers the broker `balancer.id`. */
async function startSecuredCluster(directory: string) {
  const ports = await freePorts(12)
  const hosts = [0, 4, 8].map((at) => {
    const [port, peerPort, httpPort, respPort] = ports.slice(at) as [number, number, number, number]
    return { host: 'localhost', port, peerPort, httpPort, respPort }
  })
  const security = join(directory, 'security')
  for (const id of ['1', '2', '3'])
    await run(join(packageRoot, 'millrace'), ['security', 'init', '--dir', security, '--broker', id])
  const configOf = (id: number) => join(security, brokerFileName(id, 'properties'))
  const cluster = new BrokerCluster({ directory, hosts, configOf })
  onTestFinished(() => cluster.killAll())
  await cluster.startAll()
  const server = createServer((client) => {
    const id = cluster.running.includes(balancer.id) ? balancer.id : cluster.running[0]!
    pipeline(client, connect(hosts[id - 1]!.respPort, 'localhost'), client, () => {})
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  const balancer = { id: 1, address: `localhost:${(server.address() as AddressInfo).port}` }
  const admin = {
    MILLRACE_COMMAND_CONFIG: join(security, 'client.properties'),
    MILLRACE_BOOTSTRAP: cluster.bootstrap,
    MILLRACE_HTTP: hosts.map(({ httpPort }) => `https://localhost:${httpPort}`).join(),
    PATH: `${packageRoot}:${process.env['PATH']}`,
  }
  const asAdmin = (script: string) => run('sh', ['-ec', script], { directory, environment: admin })
  return { cluster, balancer, asAdmin }
}

it.skipIf(findVenvPython().missing)(
  'runs the production recipe of the Celery guide through a failover',
  async () => {
    const directory = testDirectory()
    const [bin, exporterBin, { cluster, balancer, asAdmin }, oldRedis] = await Promise.all([
      installCelery('celery-production', ['celery-redbeat==2.4.2']),
      installPython('celery-exporter', ['--ignore-requires-python', ...EXPORTER]),
      startSecuredCluster(directory),
      startRedis(),
    ])
    await asAdmin(blockWith('apikey create'))
    writeFileSync(join(directory, 'tasks.py'), TASKS)
    const settings = blockWith('redbeat_redis_url').replace('millrace.example:6380', balancer.address)
    writeFileSync(join(directory, 'celeryconfig.py'), settings)
    const variables = parseEnv(readFileSync(join(directory, 'shop.env'), 'utf8')) as Record<string, string>
    const inEnvironment = (path: string) => ({
      directory,
      environment: { ...variables, C_FORCE_ROOT: '1', PATH: `${path}:${process.env['PATH']}` },
    })
    const options = inEnvironment(bin)

    const publishOld = `
from celery import Celery
old = Celery(broker="${oldRedis}", backend="${oldRedis.replace(/0$/, '1')}")
old.backend.mark_as_done("earlier", 7)
old.send_task("tasks.total", [[40, 2]])`
    await run('python', ['-c', publishOld], options)
    const move = blockWith('move-from-redis').replaceAll('redis://old.example:6379', oldRedis.slice(0, -2))
    expect((await run('sh', ['-ec', move], options)).stdout).toContain('moved 1 tasks to the queue celery')

    const keyspace = await asAdmin('millrace topic describe __millrace_keyspace --json')
    balancer.id = JSON.parse(keyspace.stdout).partitions[0].leader
    const [port] = await freePorts(1)
    const command = blockWith('src.cli').replace('--port 9808', `--host 127.0.0.1 --port ${port}`)
    const exporter = new Child('sh', ['-c', `exec env ${command}`], inEnvironment(exporterBin))
    onTestFinished(() => void exporter.process.kill('SIGKILL'))
    const worker = new CeleryProcess(
      bin,
      ['-A', 'tasks', 'worker', '-c2', '-linfo', '--without-mingle'],
      options,
    )
    const beat = new CeleryProcess(bin, ['-A', 'tasks', 'beat'], options)
    const publisher = new Child('python', ['-c', PUBLISHER], options)
    onTestFinished(() => void publisher.process.kill('SIGKILL'))
    await worker.waitFor('stderr', /succeeded in \S+ 42/)

    const successesOf = async (task: string) => {
      const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
      return Number(new RegExp(`^celery_task_succeeded_total.*"tasks.${task}".* (.*)`, 'm').exec(metrics)![1])
    }
    const logs = () =>
      [beat, publisher, exporter, worker].map(({ stderr }) => stderr.replace(/.*: INFO.*\n/g, '')).join('\n')
    const expectProgress = async () => {
      for (const task of ['tick', 'total']) {
        const before = await eventually(() => successesOf(task))
        await eventually(async () =>
          expect(await successesOf(task), `${task}: ${logs()}`).toBeGreaterThan(before + 2),
        )
      }
    }
    await expectProgress()
    await cluster.kill(balancer.id)
    await expectProgress()

    publisher.process.stdin!.end()
    const { code, stdout, stderr } = await publisher.exited
    expect(code, stderr).toBe(0)
    expect(stdout).toMatch(/^(10\n)+$/)
    expect(worker.stderr).not.toContain('raised')
    expect(beat.process.exitCode, beat.stderr).toBeNull()
  },
)
