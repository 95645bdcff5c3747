import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { findVenvPython } from '../support/clients/python-environment.ts'
import { Child, run } from '../support/runtime/child-process.ts'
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
const PASSED_ON_REDIS_MIN = 380

/** The tests that pass on Redis but not on Millrace, with the reason. The Celery guide explains each. */
const DIFFERENCES: Readonly<Record<string, string>> = {}

/** Downloads Celery's source package. Resolves to the path of the archive. */
async function downloadSource(bin: string): Promise<string> {
  const directory = testDirectory()
  const options = ['--quiet', '--no-deps', '--no-binary=celery', '--dest', directory]
  await run(join(bin, 'pip'), ['download', ...options, `celery==${CELERY_VERSION}`], { timeoutMs: 300_000 })
  const archive = join(directory, `${SOURCE}.tar.gz`)
  expect(createHash('sha256').update(readFileSync(archive)).digest('hex')).toBe(SOURCE_SHA256)
  return archive
}

/** Runs the unchanged suite. It uses the result backend's server for its own Redis connections too. */
async function runSuite(bin: string, archive: string, brokerUrl: string, resultBackend: string) {
  const directory = testDirectory()
  const members = [`${SOURCE}/t`, `${SOURCE}/pyproject.toml`]
  await run('tar', ['-xzf', archive, '--strip-components=1', ...members], { directory })
  const { hostname, port } = new URL(resultBackend)
  const environment = {
    PATH: `${bin}:${process.env['PATH']}`,
    PYTHONPATH: join(packageRoot, 'test/celery'),
    PYTHONDONTWRITEBYTECODE: '1',
    TEST_BROKER: brokerUrl,
    TEST_BACKEND: resultBackend,
    REDIS_HOST: hostname,
    REDIS_PORT: port,
  }
  const args = [
    ...['python', '-m', 'pytest', 't/integration', '-p', 'celery.contrib.pytest', '--timeout=600'],
    ...(brokerUrl.startsWith('http') ? ['-p', 'suite_settings'] : []),
    // That file tests the result backend for Azure.
    ...['--ignore=t/integration/test_backend.py', '--color=no', '--tb=short', '--show-capture=no', '-rpfE'],
  ]
  const pytest = new Child('setsid', args, { directory, environment })
  // The suite starts workers, which can outlive it and keep its output open.
  const killGroup = () => void run('kill', ['-KILL', '--', `-${pytest.process.pid}`]).catch(() => {})
  pytest.process.once('exit', killGroup)
  onTestFinished(() => void pytest.process.kill('SIGKILL'))
  const { stdout, stderr } = await pytest.exited
  const namesOf = (pattern: RegExp) => new Set(Array.from(stdout.matchAll(pattern), ([, name]) => name!))
  // A test whose teardown fails is listed as both passed and failed.
  const failed = namesOf(/^(?:FAILED|ERROR) t\/integration\/(.+?)(?: - .*)?$/gm)
  const passed = [...namesOf(/^PASSED t\/integration\/(.+)$/gm)].filter((name) => !failed.has(name))
  return { passed, report: `${stdout.replace(/^PASSED .*\n/gm, '')}${stderr}` }
}

it.skipIf(findVenvPython().missing)(
  "passes each of Celery's integration tests that passes on Redis",
  async () => {
    const bin = await installCelery('celery-suite', PACKAGES)
    const [archive, redisUrl, broker] = await Promise.all([
      downloadSource(bin),
      startRedis(),
      startCeleryBroker(),
    ])
    const [redis, millrace] = await Promise.all([
      runSuite(bin, archive, redisUrl, redisUrl),
      runSuite(bin, archive, broker.brokerUrl, broker.resultBackend),
    ])
    console.log(`${redis.passed.length} tests passed on Redis, and ${millrace.passed.length} on Millrace`)
    expect(redis.passed.length, redis.report).toBeGreaterThanOrEqual(PASSED_ON_REDIS_MIN)
    const differences = redis.passed.filter((name) => !millrace.passed.includes(name))
    expect(
      differences.filter((name) => !(name in DIFFERENCES)),
      millrace.report,
    ).toEqual([])
    expect(
      millrace.passed.filter((name) => name in DIFFERENCES),
      'these are no longer differences',
    ).toEqual([])
  },
  3_600_000,
)
