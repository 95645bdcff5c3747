import { writeFileSync } from 'node:fs'
import { startChild } from '../../support/runtime/child-process.ts'
import { type Labels, type Manifest, type RuleFile, secretValue, TOOL_MS } from '../manifests.ts'
import { list } from './kubectl.ts'

interface SecretKey {
  readonly name: string
  readonly key: string
}

interface ServiceMonitor {
  readonly selector: { matchLabels: Labels }
  readonly endpoints: readonly {
    port: string
    path: string
    scheme?: string
    relabelings: readonly { targetLabel: string; sourceLabels?: string[]; replacement?: string }[]
    tlsConfig?: { serverName: string; ca: { secret: SecretKey } }
    basicAuth?: Record<'username' | 'password', SecretKey>
  }[]
}

interface EndpointSlice {
  readonly ports: readonly { name: string; port: number }[]
  readonly endpoints: readonly { addresses: readonly string[]; targetRef: { name: string } }[]
}

const monitorsOf = (objects: readonly Manifest[]) =>
  objects.filter(({ kind }) => kind === 'ServiceMonitor') as Manifest<ServiceMonitor>[]

/** The port is free, because the program has its own network namespace. */
const ADDRESS = '127.0.0.1:9090'

/** Starts a Prometheus that is configured from ServiceMonitors as by the Prometheus Operator, but scrapes every second. */
export async function startPrometheus(objects: readonly Manifest[], rules: RuleFile): Promise<void> {
  const installed = await list<Manifest>('secrets')
  const config = {
    global: { scrape_interval: '1s', evaluation_interval: '2s' },
    rule_files: ['rules.yml'],
    scrape_configs: monitorsOf(objects).map((monitor) => scrapeConfig(monitor, [...installed, ...objects])),
  }
  await discoverTargets(objects)
  writeFileSync('rules.yml', JSON.stringify(rules))
  writeFileSync('prometheus.yml', JSON.stringify(config))
  const args = [
    '--config.file=prometheus.yml',
    '--storage.tsdb.path=prometheus',
    `--web.listen-address=${ADDRESS}`,
  ]
  await startChild('prometheus', args, { pattern: /Server is ready/, withinMs: TOOL_MS, from: 'stderr' })
}

/** Makes targets of the pods behind each monitor's Services. Debian builds Prometheus without Kubernetes discovery. */
async function discoverTargets(objects: readonly Manifest[]): Promise<void> {
  for (const { metadata, spec } of monitorsOf(objects)) {
    const labels = Object.entries(spec!.selector.matchLabels).map((label) => label.join('='))
    const slices = await list<EndpointSlice>(`endpointslices -l ${labels}`)
    const targets = slices.flatMap(({ ports, endpoints }) => {
      const { port } = ports.find(({ name }) => name === spec!.endpoints[0]!.port)!
      return endpoints.map(({ addresses, targetRef }) => ({
        targets: [`${addresses[0]}:${port}`],
        labels: { __meta_kubernetes_pod_name: targetRef.name },
      }))
    })
    writeFileSync(`${metadata.name}-targets.json`, JSON.stringify(targets))
  }
}

/** Returns the value of each series that a query returns now. */
export async function currentValues(query: string): Promise<number[]> {
  const result = await request<{ value: [number, string] }>('query', { query })
  return result.map(({ value }) => Number(value[1]))
}

/** Returns a query's value at each quarter of a second since `startMs`, with null where it had none. */
export async function valueHistory(query: string, startMs: number): Promise<(number | null)[]> {
  const start = Math.ceil(startMs / 1_000)
  const end = Math.floor(Date.now() / 1_000)
  const range = { query, start: `${start}`, end: `${end}`, step: '0.25' }
  const result = await request<{ values: [number, string][] }>('query_range', range)
  const byTime = new Map(result.flatMap(({ values }) => values.map(([time, value]) => [time, Number(value)])))
  return Array.from({ length: (end - start) * 4 }, (_, step) => byTime.get(start + step / 4) ?? null)
}

function scrapeConfig({ metadata, spec }: Manifest<ServiceMonitor>, secrets: readonly Manifest[]): object {
  const { path, scheme, relabelings, tlsConfig, basicAuth } = spec!.endpoints[0]!
  const secret = ({ name, key }: SecretKey): string => secretValue(secrets, name, key)
  if (tlsConfig) writeFileSync('ca.crt', secret(tlsConfig.ca.secret))
  return {
    job_name: metadata.name,
    metrics_path: path,
    scheme,
    file_sd_configs: [{ files: [`${metadata.name}-targets.json`] }],
    relabel_configs: relabelings.map(({ targetLabel, sourceLabels, replacement }) => {
      return { target_label: targetLabel, source_labels: sourceLabels, replacement }
    }),
    tls_config: tlsConfig && { server_name: tlsConfig.serverName, ca_file: 'ca.crt' },
    basic_auth: basicAuth && { username: secret(basicAuth.username), password: secret(basicAuth.password) },
  }
}

async function request<Series>(path: string, parameters: Record<string, string>): Promise<Series[]> {
  const response = await fetch(`http://${ADDRESS}/api/v1/${path}?${new URLSearchParams(parameters)}`)
  if (!response.ok) throw new Error(`${parameters['query']}: ${await response.text()}`)
  return ((await response.json()) as { data: { result: Series[] } }).data.result
}
