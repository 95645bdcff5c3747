import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { CeleryProcess, runTransportTests, startCeleryBroker, startRedis } from '../celery/support.ts'
import { findPythonWith } from '../support/clients/external-clients.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { startHttpBroker } from './brokers.ts'
import { describeExamples } from './describe-examples.ts'
import { describePythonWorker } from './describe-python-worker.ts'
import { describeScenarios } from './describe-scenarios.ts'
import { eventually } from './scenarios/scenario.ts'

const systemPython = findPythonWith('ensurepip', 'python3-venv')
/** Kept between runs. pip reinstalls the SDK itself each time. */
const VENV = join(packageRoot, 'dist/sdk-venv')
const PYTHON = join(VENV, 'bin/python')
const DRIVER = join(packageRoot, 'test/sdk/drivers/python.py')
const IN_SDK = { directory: join(packageRoot, 'sdk/python'), timeoutMs: 240_000 }
/** Loading the system's certificates takes 100 ms for each client, and no test needs them. */
const LEAN_PYTHON = ['SSL_CERT_FILE=/dev/null', PYTHON] as const
/** The code that sends four requests to each web application of the guide. */
const REQUEST_FOUR_TIMES: Readonly<Record<string, string>> = {
  'web.py': `
from fastapi.testclient import TestClient
with TestClient(app) as web:
    print([web.get("/").status_code for _ in range(4)])`,
  'flask_web.py': 'print([app.test_client().get("/").status_code for _ in range(4)])',
  'limits.py': `
import django
from django.conf import settings
from django.http import HttpResponse
from django.test import Client
from django.urls import path
Millrace().limits.set("site", limit=3, window="1m")
urlpatterns = [path("", lambda request: HttpResponse())]
settings.configure(
    SECRET_KEY="test", ALLOWED_HOSTS=["*"], ROOT_URLCONF="__main__",
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware", "__main__.rate_limit"])
django.setup()
print([Client().get("/").status_code for _ in range(4)])`,
}
const HUNG_TASKS = `
import asyncio, time
from millrace import AsyncMillrace, Millrace
client = Millrace()

@client.task(retry={"attempts": 1})
def sleep_in_thread():
    print("thread", flush=True)
    time.sleep(3600)

async def swallow(job):
    print("coroutine", flush=True)
    while True:
        try:
            await asyncio.sleep(3600)
        except asyncio.CancelledError:
            pass

client.queues.set("swallow")
worker = AsyncMillrace().jobs.worker("swallow", swallow, stop_timeout=0)
for timeout in (1, None):
    sleep_in_thread.options(timeout=timeout).enqueue()
client.jobs.enqueue("swallow", None)`
const SEND_TASK = `
import sys
from pathlib import Path
from millrace import Millrace

@Millrace().task
def send():
    return Path(__file__).stem

if __name__ == "__main__":
    print({send.enqueue().result(30) for _ in range(6)}, {"django", "pydantic"} & set(sys.modules))`
const DJANGO_SETTINGS = `
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "django_tasks", "shop", "search", "checks"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.db"}}
TIME_ZONE = "Europe/Berlin"`

function filesOfGuide(name: string) {
  const guide = readFileSync(join(packageRoot, `docs/guides/${name}.md`), 'utf8')
  return guide.matchAll(/```python file=(\S+)\n(.*?)```/gs)
}

describe.skipIf(systemPython.missing)(`the Python SDK, with ${systemPython.title}`, () => {
  beforeAll(async () => {
    if (!existsSync(join(VENV, 'bin/pip')))
      await run(systemPython.command ?? 'python3', ['-m', 'venv', VENV], IN_SDK)
    await run(PYTHON, ['-m', 'pip', 'install', '--quiet', '--no-compile', '.[dev]'], IN_SDK)
  })

  it.each(['pytest', 'mypy', 'ruff check', 'ruff format --check'])(
    'passes %s',
    { tags: 'gate' },
    async (tool) => {
      await run('env', [...LEAN_PYTHON, '-m', ...tool.split(' ')], IN_SDK)
    },
  )

  it('has a fake that accepts and rejects the same calls as a broker', async ({ onTestFinished }) => {
    const broker = await startHttpBroker()
    onTestFinished(broker.kill)
    const pytest = [...LEAN_PYTHON, '-m', 'pytest', 'tests/test_fake_parity.py']
    await run('env', [`PARITY_BROKER_URL=${broker.url}`, ...pytest], IN_SDK)
  })

  it('runs the programs of its guide', async ({ onTestFinished }) => {
    const broker = await startHttpBroker()
    onTestFinished(broker.kill)
    const directory = testDirectory()
    const options = { directory, environment: { MILLRACE_URL: broker.url } }
    const outputs: Record<string, string> = {}
    const guides = ['sdk-python', 'python-tasks', 'sdk-methods', 'outbox', 'testing']
    for (const [, file, code] of guides.flatMap((name) => [...filesOfGuide(name)])) {
      writeFileSync(join(directory, file!), `${code}${REQUEST_FOUR_TIMES[file!] ?? ''}`)
      if (file === 'shop.py') {
        const worker = new Child(join(VENV, 'bin/millrace-worker'), ['shop'], options)
        onTestFinished(() => void worker.process.kill('SIGKILL'))
      } else outputs[file!] = (await run(PYTHON, [file!], options)).stdout
    }
    expect(outputs).toEqual({
      'hello.py': 'billed tea\nbilled cake\ntoo many orders\n',
      'checkout.py': '3.30 2027-01-31\n',
      'pipeline.py': 'pipeline.square\npipeline.square\npipeline.add_up\n13\n',
      'test_shop.py': '',
      'invoices.py': '',
      'test_invoices.py': '',
      'web.py': '[200, 200, 200, 429]\n',
      'flask_web.py': '[200, 200, 200, 429]\n',
      'limits.py': '[200, 200, 200, 429]\n',
      'lock.py': expect.stringMatching(/page 2 with fencing token \d+\ncleaning up\n$/),
      'calls.py': 'mail 2\n',
    })
  })

  it('names tasks by module, also in a script, and imports no optional package', async ({
    onTestFinished,
  }) => {
    const broker = await startHttpBroker()
    onTestFinished(broker.kill)
    const options = { directory: testDirectory(), environment: { MILLRACE_URL: broker.url } }
    for (const name of ['sms', 'emails']) {
      writeFileSync(join(options.directory, `${name}.py`), SEND_TASK)
      const worker = new Child(PYTHON, ['-m', 'millrace', name], options)
      onTestFinished(() => void worker.process.kill('SIGKILL'))
      await worker.waitFor('stderr', /started a worker/)
    }
    expect((await run(PYTHON, ['emails.py'], options)).stdout).toBe("{'emails'} set()\n")
    expect((await run(PYTHON, ['-m', 'sms'], options)).stdout).toBe("{'sms'} set()\n")
  })

  it('runs a task in the queue that its call chooses, and rejects a queue without tasks', async ({
    onTestFinished,
  }) => {
    const broker = await startHttpBroker()
    onTestFinished(broker.kill)
    const options = { directory: testDirectory(), environment: { MILLRACE_URL: broker.url } }
    writeFileSync(
      join(options.directory, 'sms.py'),
      SEND_TASK.replace('.task', '.task(queue=["sms", "urgent"])'),
    )
    await expect(run(PYTHON, ['-m', 'millrace', 'sms', '-Q', 'urgnet'], options)).rejects.toThrow(
      'no task or worker has the queue urgnet: use sms, urgent',
    )
    const worker = new Child(PYTHON, ['-m', 'millrace', 'sms', '-Q', 'urgent'], options)
    onTestFinished(() => void worker.process.kill('SIGKILL'))
    const program = 'import sms; print(sms.send.options(queue="urgent").enqueue().result(30))'
    expect((await run(PYTHON, ['-c', program], options)).stdout).toBe('sms\n')
  })

  it('runs the project of its Django guide', async ({ onTestFinished }) => {
    const broker = await startHttpBroker()
    onTestFinished(broker.kill)
    const directory = testDirectory()
    cpSync(join(packageRoot, 'test/sdk/django'), directory, { recursive: true })
    for (const [, file, code] of filesOfGuide('django')) {
      mkdirSync(join(directory, dirname(file!)), { recursive: true })
      writeFileSync(join(directory, file!), code + (file!.endsWith('settings.py') ? DJANGO_SETTINGS : ''))
    }
    const options = { directory, environment: { MILLRACE_URL: broker.url } }
    const worker = new Child(join(VENV, 'bin/millrace-worker'), ['--settings', 'mysite.settings'], options)
    onTestFinished(() => void worker.process.kill('SIGKILL'))
    await worker.waitFor('stderr', /started a worker/)
    await eventually(async () =>
      expect(await broker.send('GET /v1/queues/default')).toMatchObject({ status: { workers: 1 } }),
    )

    await run('env', ['DJANGO_SETTINGS_MODULE=mysite.settings', PYTHON, '-m', 'pytest', 'tests.py'], options)

    expect(await broker.send('GET /v1/schedules/weekly-report')).toMatchObject({ zone: 'Europe/Berlin' })
    await broker.send('POST /v1/schedules/weekly-report/trigger')
    await eventually(async () =>
      expect(await broker.send('GET /v1/queues/reports/jobs?search=for%207%20days')).toMatchObject({
        jobs: [{ state: 'completed', schedule_id: 'weekly-report' }],
      }),
    )
    expect(await worker.kill('SIGTERM')).toMatchObject({ code: 0 })
  })

  it('releases the jobs of hung handlers on SIGTERM, and exits', async ({ onTestFinished }) => {
    const broker = await startHttpBroker()
    onTestFinished(broker.kill)
    const directory = testDirectory()
    writeFileSync(join(directory, 'hung.py'), HUNG_TASKS)
    const options = { directory, environment: { MILLRACE_URL: broker.url } }
    const worker = new Child(
      PYTHON,
      ['-m', 'millrace', 'hung', '-P', 'threads', '--stop-timeout', '0'],
      options,
    )
    onTestFinished(() => void worker.process.kill('SIGKILL'))
    await worker.waitFor('stdout', /coroutine/)
    await worker.waitFor('stdout', /thread.*thread/s)

    expect(await worker.kill('SIGTERM')).toMatchObject({ code: 0 })
    for (const queue of ['default', 'swallow'])
      expect(await broker.send(`GET /v1/queues/${queue}/jobs?state=waiting`)).toMatchObject({
        jobs: [{ attempt: 0 }],
      })
  })

  it('runs Celery tasks as jobs', async () => {
    const { url, resultBackend } = await startCeleryBroker()
    await runTransportTests(PYTHON, ['task-tests.py'], { url, backend: resultBackend, pool: 'prefork' })
  })

  it('moves Celery tasks from Redis', async () => {
    const [{ url, resultBackend: backend }, redis] = await Promise.all([startCeleryBroker(), startRedis()])
    await runTransportTests(PYTHON, ['move-tests.py'], { url, backend, redis, pool: 'solo' })
  })

  it('runs the application of its Celery guide', async () => {
    const { url } = await startCeleryBroker()
    const options = { directory: testDirectory(), environment: { C_FORCE_ROOT: '1' } }
    for (const [, file, code] of filesOfGuide('celery'))
      writeFileSync(join(options.directory, file!), code!.replace('http://127.0.0.1:9644', url))
    const worker = new CeleryProcess(
      join(VENV, 'bin'),
      ['-A', 'tasks', 'worker', '-c1', '--without-mingle'],
      options,
    )
    await run(PYTHON, ['-c', 'import tasks; tasks.greet.delay("Ann")'], options)
    await worker.waitFor('stderr', /Hello, Ann/)

    const guide = readFileSync(join(packageRoot, 'docs/guides/celery.md'), 'utf8')
    const [save] = /^millrace schedule set [^`]*/m.exec(guide)!
    await run('sh', ['-ec', `./${save}./millrace schedule trigger greeting`], {
      directory: packageRoot,
      environment: { MILLRACE_URL: url },
    })
    await worker.waitFor('stderr', /Hello, Bob/)
  })

  describePythonWorker(PYTHON)
  describeExamples({
    language: 'python',
    application: [PYTHON, 'examples/python/app.py'],
    commandsFor: (blocks) => blocks.map((code) => [PYTHON, '-c', code]),
  })
  describeScenarios(
    { title: 'sync', driverCommand: () => ['env', ...LEAN_PYTHON, DRIVER, 'sync'] },
    { title: 'asyncio', driverCommand: () => ['env', ...LEAN_PYTHON, DRIVER, 'asyncio'] },
  )
})
