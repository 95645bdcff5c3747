import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { findVenvPython } from '../support/clients/python-environment.ts'
import { Child, run, runUnchecked } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { CELERY_VERSION, installCelery, startCeleryBroker, startRedis } from './support.ts'

const SOURCE = `celery-${CELERY_VERSION}`
const SOURCE_SHA256 = '6a5dfcf6662287204f009a02002b9e66c83d4105e47ebabdc7079108772fc6f0'
const PACKAGES = [
  'pytest==9.1.1',
  'pytest-order==1.5.0',
  'pytest-rerunfailures==16.7',
  'pytest-timeout==2.4.0',
  'cryptography==51.0.1',
  'Django==5.2.20',
  'pydantic==2.14.4',
  'SQLAlchemy==2.1.10',
]
/** Without this bound, a broken environment would fail every test on both sides, and show no difference. */
const PASSED_ON_REDIS_MIN = 388
/** Some tests allow a fixed second for dozens of tasks. This many may run again, when the machine is idle. */
const REPEATED_MAX = 5
/** This file takes as long as all others together, so it runs beside them. */
const LONGEST_FILE = 'test_canvas.py'
const AZURE_FILE = 'test_backend.py'
const REDIS_ONLY = "it tests a pending BRPOP in Kombu's Redis transport, and skips every other broker"

/** The tests that pass on Redis but not on Millrace, with the reason. The Celery guide explains each. */
const DIFFERENCES: Readonly<Record<string, string>> = {
  'test_inspect.py::test_Inspect::test_scheduled': 'a task with an ETA waits in the broker, not in a worker',
  'test_connection_recovery.py::test_reconnect_cleanup_is_bounded': REDIS_ONLY,
  'test_connection_recovery.py::test_cold_shutdown_teardown_is_bounded': REDIS_ONLY,
}

interface Servers {
  readonly brokerUrl: string
  readonly resultBackend: string
}

/** Downloads Celery's source package. Resolves to a directory with its tests, but without Celery itself. */
async function downloadSuite(bin: string): Promise<string> {
  const directory = testDirectory()
  const download = ['download', '--quiet', '--no-deps', '--no-binary=celery', `celery==${CELERY_VERSION}`]
  await run(join(bin, 'pip'), download, { directory, timeoutMs: 300_000 })
  const archive = join(directory, `${SOURCE}.tar.gz`)
  expect(createHash('sha256').update(readFileSync(archive)).digest('hex')).toBe(SOURCE_SHA256)
  const members = [`${SOURCE}/t`, `${SOURCE}/pyproject.toml`]
  await run('tar', ['-xzf', archive, '--strip-components=1', ...members], { directory })
  return directory
}

/** Runs one unchanged file or test, and resolves to its output. In one process, the files would disturb each other. */
async function runPytest(
  bin: string,
  directory: string,
  target: string,
  { brokerUrl, resultBackend }: Servers,
) {
  const { hostname, port } = new URL(resultBackend)
  const environment = {
    PATH: `${bin}:${process.env['PATH']}`,
    PYTHONPATH: join(packageRoot, 'test/celery'),
    PYTEST_PLUGINS: `celery.contrib.pytest${brokerUrl.startsWith('http') ? ',suite-settings' : ''}`,
    WORKER_LOGLEVEL: 'INFO',
    TEST_BROKER: brokerUrl,
    TEST_BACKEND: resultBackend,
    // The suite also has Redis connections of its own.
    REDIS_HOST: hostname,
    REDIS_PORT: port,
  }
  const options = [
    '--timeout=600',
    '--color=no',
    '--tb=short',
    '--show-capture=no',
    '--disable-warnings',
    '-rpfE',
  ]
  const args = [
    'python',
    '-m',
    'pytest',
    `t/integration/${target}`,
    `--basetemp=${testDirectory()}`,
    ...options,
  ]
  const pytest = new Child('setsid', args, { directory, environment })
  // The suite starts workers, which can outlive it and keep its output open.
  pytest.process.once('exit', () => void runUnchecked('sh', ['-c', `kill -KILL -${pytest.process.pid}`]))
  onTestFinished(() => void pytest.process.kill('SIGKILL'))
  const { stdout, stderr } = await pytest.exited
  return stdout + stderr
}

/** Runs groups of files or tests in parallel, each on its own servers. Resolves to the results and the output. */
async function runSuite(bin: string, directory: string, groups: string[][], start: () => Promise<Servers>) {
  const outputs: string[] = []
  await Promise.all(
    groups.map(async (targets) => {
      const servers = await start()
      for (const target of targets) outputs.push(await runPytest(bin, directory, target, servers))
    }),
  )
  const output = outputs.join('')
  const namesOf = (pattern: RegExp) => new Set(Array.from(output.matchAll(pattern), ([, name]) => name!))
  // A test whose teardown fails is listed as both passed and failed.
  const failed = namesOf(/^(?:FAILED|ERROR) t\/integration\/(.+?)(?: - .*)?$/gm)
  const passed = [...namesOf(/^PASSED t\/integration\/(.+)$/gm)].filter((name) => !failed.has(name))
  return { passed, failed: [...failed], report: output.replace(/^PASSED .*\n/gm, '') }
}

it.skipIf(findVenvPython().missing)(
  "passes each of Celery's integration tests that passes on Redis",
  async () => {
    const bin = await installCelery('celery-suite', PACKAGES)
    const directory = await downloadSuite(bin)
    const others = readdirSync(join(directory, 't/integration')).filter(
      (file) => file.startsWith('test_') && file !== LONGEST_FILE && file !== AZURE_FILE,
    )
    const groups = [[LONGEST_FILE], others]
    const [redis, millrace] = await Promise.all([
      runSuite(bin, directory, groups, () =>
        startRedis().then((url) => ({ brokerUrl: url, resultBackend: url })),
      ),
      runSuite(bin, directory, groups, startCeleryBroker),
    ])
    for (const [system, { passed, failed }] of Object.entries({ redis, millrace }))
      console.log(`${system}: ${passed.length} passed, ${failed.length} failed`, failed)

    expect(redis.passed.length, redis.report).toBeGreaterThanOrEqual(PASSED_ON_REDIS_MIN)
    const missing = redis.passed.filter((name) => !millrace.passed.includes(name))
    const unexplained = missing.filter((name) => !(name in DIFFERENCES))
    expect(unexplained.length, millrace.report).toBeLessThanOrEqual(REPEATED_MAX)
    const repeated = await runSuite(bin, directory, [unexplained], startCeleryBroker)
    console.log('passed on Millrace only when repeated:', repeated.passed)
    expect(repeated.passed, repeated.report).toEqual(unexplained)
    const obsolete = millrace.passed.filter((name) => name in DIFFERENCES)
    expect(obsolete, 'remove these from the differences').toEqual([])
  },
  3_600_000,
)
