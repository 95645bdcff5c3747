import { generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

export const SERVICE_RANGE = '10.96.0.0/24'

/** The addresses of the servers, as HOST:PORT. */
type Addresses = Readonly<Record<'api' | 'etcd' | 'etcdPeers', string>>

/**
 * Writes the credentials and the file `kubeconfig` to `directory`. Returns the command lines of etcd and the API
 * server, which must run in that directory.
 */
export function prepareApiServer(directory: string, { api, etcd, etcdPeers }: Addresses): [string, string] {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const kubeconfig = {
    clusters: [{ name: 'test', cluster: { server: `https://${api}`, 'insecure-skip-tls-verify': true } }],
    users: [{ name: 'test', user: { token: 'test' } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    'current-context': 'test',
  }
  const files = {
    key: privateKey.export({ type: 'sec1', format: 'pem' }),
    tokens: 'test,test,test,system:masters\n',
    kubeconfig: JSON.stringify(kubeconfig),
  }
  for (const [name, text] of Object.entries(files))
    writeFileSync(join(directory, name), text, { mode: 0o600 })
  const [host, port] = api.split(':')
  return [
    `etcd --listen-client-urls=http://${etcd} --advertise-client-urls=http://${etcd} --listen-peer-urls=http://${etcdPeers}`,
    `kube-apiserver --etcd-servers=http://${etcd} --cert-dir=. --token-auth-file=tokens --bind-address=${host}
     --secure-port=${port} --advertise-address=192.0.2.1 --service-cluster-ip-range=${SERVICE_RANGE}
     --service-account-key-file=key --service-account-signing-key-file=key --service-account-issuer=test`,
  ]
}
