import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { Child, run } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { prepareApiServer } from './kubernetes/control-plane.ts'
import { CHART, DEPLOY, documentedValues, lacksTools, render, TOOL_MS } from './manifests.ts'

/** The Go modules that hold the schemas of the custom resources, and the files in them. */
const SCHEMAS = {
  'github.com/prometheus-operator/prometheus-operator@v0.85.0': ['servicemonitors', 'prometheusrules'].map(
    (name) => `example/prometheus-operator-crd/monitoring.coreos.com_${name}.yaml`,
  ),
  'github.com/cert-manager/cert-manager@v1.21.3': ['deploy/crds/cert-manager.io_certificates.yaml'],
  'github.com/kedacore/keda/v2@v2.17.2': ['config/crd/bases/keda.sh_scaledobjects.yaml'],
}

const servers: Child[] = []
let directory: string

async function tool(command: string, args: readonly string[], input: object = {}): Promise<string> {
  const environment = { KUBECONFIG: join(directory, 'kubeconfig') }
  const options = { directory, environment, input: JSON.stringify(input), timeoutMs: TOOL_MS }
  const { stdout, stderr } = await run(command, args, options)
  expect(stderr).not.toMatch(/PodSecurity|unknown field/)
  return stdout
}
const kubectl = (line: string, input?: object) => tool('kubectl', line.split(' '), input)
const helm = (line: string, values?: object) =>
  tool('helm', [...line.split(' '), CHART, '--values', '-'], values)

async function startApiServer(): Promise<void> {
  const [etcd, etcdPeers, api] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`) as [
    string,
    string,
    string,
  ]
  const commands = prepareApiServer(directory, { api, etcd, etcdPeers })
  for (const [program, ...args] of commands.map((line) => line.split(/\s+/)))
    servers.push(new Child(program!, args, { directory }))
  const readiness = () => kubectl('get --raw /readyz').catch(() => servers[1]!.stderr.slice(-2_000))
  await expect.poll(readiness, { timeout: TOOL_MS, interval: 2_000 }).toBe('ok')
}

describe.skipIf(lacksTools('helm', 'kubectl', 'kube-apiserver', 'etcd', 'go'))(
  'a Kubernetes API server',
  () => {
    const secrets = () => kubectl('get secret millrace-auth millrace-tls -o jsonpath={.items[*].data}')

    afterAll(() => Promise.all(servers.map((server) => server.kill('SIGKILL'))))

    it('starts, and loads the schemas of the custom resources', async () => {
      directory = testDirectory()
      await startApiServer()
      for (const [module, paths] of Object.entries(SCHEMAS)) {
        const { Dir } = JSON.parse(await tool('go', ['mod', 'download', '-json', module])) as { Dir: string }
        await tool('kubectl', ['create', ...paths.flatMap((path) => ['-f', join(Dir, path)])])
      }
      await kubectl('wait --for=condition=established --timeout=2m crd --all')
      await kubectl('label namespace default pod-security.kubernetes.io/warn=restricted')
    }, 600_000)

    it('accepts the plain manifests, the autoscaling examples and the examples of the guide', async () => {
      const create = 'create --dry-run=server --validate=strict'
      await tool('kubectl', [...create.split(' '), '-k', DEPLOY])
      const examples = ['keda-jobs', 'keda-consumers', 'hpa', 'broker-rules']
      await tool('kubectl', [
        ...create.split(' '),
        ...examples.flatMap((name) => ['-f', `${DEPLOY}/autoscaling/${name}.yaml`]),
      ])
      const names = ['cert-manager', 'spread', 'config', 'encryption', 'backup', 'monitoring']
      const all = Object.assign({}, ...names.map((name) => documentedValues(`${name}.yaml`))) as object
      for (const values of [all, documentedValues('restore.yaml'), { replicas: 1, auth: { enabled: false } }])
        await kubectl(`${create} -f -`, { apiVersion: 'v1', kind: 'List', items: await render(values) })
    })

    it('keeps the generated Secrets over an upgrade and a reinstallation', async () => {
      await helm('install millrace')
      const installed = await secrets()
      await helm('upgrade millrace', { ...documentedValues('config.yaml'), image: { tag: 'next' } })
      await tool('helm', ['uninstall', 'millrace'])
      await helm('install millrace')
      expect(await secrets()).toBe(installed)
      const items = (await render({})).filter(({ kind }) => kind === 'Secret')
      await expect(kubectl('apply -f -', { apiVersion: 'v1', kind: 'List', items })).rejects.toThrow(
        /immutable/,
      )
    })

    it('lowers replicas only for decommissioned brokers', async () => {
      await helm('upgrade millrace', { replicas: 5 })
      await expect(helm('upgrade millrace', { replicas: 3, decommissioned: [5] })).rejects.toThrow(
        /would stop broker 4/,
      )
      await expect(
        helm('upgrade millrace', { replicas: 4, decommissioned: [5], config: { processes: 2 } }),
      ).rejects.toThrow(/would stop broker 1005/)
      await helm('upgrade millrace', { replicas: 3, decommissioned: [4, 5] })
    })

    it('restores only into a new release, and starts its brokers only afterwards', async () => {
      const values = documentedValues('restore.yaml')
      await expect(helm('upgrade millrace', values)).rejects.toThrow(/only for helm install/)
      await helm('install restored', values)
      const start = () => helm('upgrade --reuse-values --set restore.repository= restored')
      await expect(start()).rejects.toThrow(/the restore has not succeeded/)
      await kubectl('patch job restored-millrace-restore --subresource=status -p {"status":{"succeeded":1}}')
      await start()
      await kubectl('get statefulset/restored-millrace pvc/data-restored-millrace-0')
      await tool('helm', ['uninstall', 'restored'])
      await expect(helm('install restored', values)).rejects.toThrow(/volume .* of an earlier cluster/)
    })
  },
)
