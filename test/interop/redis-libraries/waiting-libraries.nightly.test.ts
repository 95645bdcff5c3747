import { expect, it, onTestFinished } from 'vitest'
import { fetchFromPypi } from '../../support/clients/client-generator.ts'
import { clientProgram, findPythonWith } from '../../support/clients/external-clients.ts'
import { runJson } from '../../support/runtime/child-process.ts'
import { Deployment } from './deployments.ts'
import { PYTHON_PACKAGES } from './python-packages.ts'

const python = findPythonWith('pip', 'python3-pip')
const PACKAGES = PYTHON_PACKAGES.waiting

it.skipIf(python.missing).each([1, 3])(
  'runs python-redis-lock, and django-redis on database 1, on %i brokers',
  async (brokerCount) => {
    const command = python.command ?? 'python3'
    const modules = await fetchFromPypi(PACKAGES.join('-'), PACKAGES, command)
    const deployment = new Deployment()
    onTestFinished(() => deployment.stop())
    await deployment.start(brokerCount)
    const args = [clientProgram('redis-waiting-libraries.py'), ...deployment.instances.map(({ url }) => url)]
    const environment = { PYTHONPATH: modules, PYTHONDONTWRITEBYTECODE: '1' }
    const [results] = await runJson(command, args, { environment })
    expect(results).toEqual({
      lock: { total: 60, timedOut: true },
      django: {
        hits: 42,
        added: false,
        hours: 1,
        users: { 'user:1': { name: 'ann' }, 'user:2': [2] },
        deleted: 2,
        keys: ['hits'],
        info: 1,
        afterClear: [null, 100],
      },
    })
  },
  180_000,
)
