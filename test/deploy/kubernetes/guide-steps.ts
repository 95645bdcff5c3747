import assert from 'node:assert/strict'
import { statSync, symlinkSync, writeFileSync } from 'node:fs'
import { commandsIn } from '../../process/procedures/documented-commands.ts'
import { DEPLOY, documentedValues } from '../manifests.ts'
import { type Cluster, REPOSITORY } from './cluster.ts'
import { awaitBrokers, eventually, exec, type Pod, podsOf, shell } from './kubectl.ts'

/* The steps that run the commands of docs/operations/kubernetes.md. Shared volumes stand in for the S3 buckets. */

const guide = (heading: string) => commandsIn('kubernetes.md', heading)
const withoutS3 = (text: string): string => text.replaceAll('s3://', '/')
const INSTALL = guide('# Run Millrace on Kubernetes with Helm')
const UPGRADE = 'helm upgrade millrace deploy/helm/millrace --reuse-values'

/** Returns an example of the guide that also mounts the volume of a bucket, and needs no S3 credentials. */
function withBucket(values: object, name: string): object {
  const { extraVolumes, extraVolumeMounts } = values as Record<'extraVolumes' | 'extraVolumeMounts', object[]>
  return {
    ...values,
    extraEnvFrom: [],
    extraVolumes: [...extraVolumes, { name, persistentVolumeClaim: { claimName: name } }],
    extraVolumeMounts: [...extraVolumeMounts, { name, mountPath: `/${name}` }],
  }
}

const VALUES = {
  ...withBucket(documentedValues('encryption.yaml'), 'archive'),
  ...documentedValues('spread.yaml'),
  ...documentedValues('network-policy.yaml'),
  image: { repository: REPOSITORY },
  configSecret: 'millrace-keys',
}
const BACKUP = {
  backup: { ...withBucket(documentedValues('backup.yaml')['backup']!, 'backups'), every: '3s' },
}

function writeValues(file: string, values: object): void {
  writeFileSync(file, withoutS3(JSON.stringify(values)))
}

const brokerUids = async () => (await podsOf('broker')).map(({ metadata }) => metadata.uid)

/** Resolves to whether a broker's liveness and readiness probes pass. Like the kubelet, it trusts any certificate. */
function probe({ spec, status }: Pod): Promise<boolean[]> {
  const { livenessProbe, readinessProbe } = spec.containers[0]!
  return Promise.all(
    [livenessProbe, readinessProbe].map(({ httpGet }) =>
      shell(`curl --fail --insecure --noproxy '*' https://${status.podIP}:9644${httpGet.path}`).then(
        () => true,
        () => false,
      ),
    ),
  )
}

export async function install(cluster: Cluster): Promise<void> {
  symlinkSync(DEPLOY, 'deploy')
  for (const name of ['archive', 'backups']) await cluster.addSharedVolume(name)
  writeValues('values.yaml', VALUES)
  await shell(`mkdir keys
    for name in data archive backup; do head -c 32 /dev/urandom | base64 > keys/$name.key; done
    echo 'delegation.token.secret.key=a-$ecret' > keys/broker.properties
    kubectl create secret generic millrace-keys --from-file=keys
    kubectl cordon node-2 node-3
    ${INSTALL('helm install')} --values values.yaml --set 'config.log\\.retention\\.bytes=10000000000'`)
  const probes = async () =>
    Promise.all((await podsOf('broker')).filter(({ status }) => status.podIP).map(probe))
  await eventually('a broker that waits for its peers is live, but not ready', probes, [[true, false]])
  await shell(`kubectl uncordon node-2 node-3
    ${INSTALL('rollout status')}
    ${INSTALL('cluster health')}
    kubectl wait --for=condition=complete --timeout=5m job --all`)
  const zones = (await exec('millrace-0', 'millrace broker list')).match(/zone-\d/g)
  assert.deepEqual(zones?.sort(), ['zone-0', 'zone-1', 'zone-2'])
}

/** Leaves the client files in the directory `billing`. */
export async function connectApplication(): Promise<void> {
  const as = (user: string, password: string, command: string) =>
    exec(
      'millrace-0',
      `sed "s|username=.*|username=${user}|; s|password=.*|password=${password}|" $MILLRACE_COMMAND_CONFIG > /tmp/user
      millrace --command-config /tmp/user ${command} 2>&1 || true`,
    )
  assert.match(await as('admin', 'wrong', 'topic list'), /authentication|password/i)
  for (const user of ['metrics', 'backup'])
    assert.match(
      await as(user, `$(cat /etc/millrace-auth/${user}-password)`, 'topic create other'),
      /authoriz|denied|permission/i,
    )
  await shell(guide('Connect an application').blocks.join('\n'))
  assert.equal(statSync('billing').mode & 0o077, 0, 'other users can read the password')
  await shell(`kubectl exec -i millrace-0 -- sh -ec 'cat > /tmp/user; millrace --command-config /tmp/user topic list' \
    < billing/client.properties`)
  await exec('millrace-0', 'millrace token create')
}

export async function deletePod(): Promise<void> {
  await shell('kubectl delete pod millrace-1')
  await awaitBrokers()
}

export async function drainNode(): Promise<void> {
  const [first, second] = (await podsOf('broker')).map(({ spec }) => spec.nodeName)
  const drain = 'kubectl drain --delete-emptydir-data'
  await shell(`${drain} ${first}`)
  await assert.rejects(shell(`${drain} --timeout=3s ${second}`), /disruption budget/)
  await shell(`kubectl uncordon ${first} ${second}`)
  await awaitBrokers()
}

export async function upgrade(): Promise<void> {
  const before = await brokerUids()
  writeValues('config.yaml', documentedValues('config.yaml'))
  await shell(`${UPGRADE} --values config.yaml --set image.tag=next`)
  await awaitBrokers()
  const pods = await podsOf('broker')
  for (const { metadata, status } of pods) {
    assert(!before.includes(metadata.uid), `${metadata.name} was not replaced`)
    assert.equal(status.containerStatuses[0]!.restartCount, 0)
    assert.doesNotMatch(await shell(`kubectl logs ${metadata.name}`), /lost contact with the controller/)
  }
}

export async function startBackups(): Promise<void> {
  writeValues('backup.yaml', BACKUP)
  await shell(`${UPGRADE} --values backup.yaml; kubectl rollout status deploy/millrace-backup`)
  assert.equal(
    await exec('deploy/millrace-backup', 'ls /etc/millrace-auth /etc/millrace-tls | grep -v -e / -e ^$'),
    'backup-password\nca.crt',
  )
}

export async function addBroker(cluster: Cluster): Promise<void> {
  const before = await brokerUids()
  await shell(`${UPGRADE} --set replicas=4`)
  await cluster.addNode(4)
  await awaitBrokers('millrace', 4)
  const hasReplica = async () =>
    /\d,4|4,\d/.test(await exec('millrace-0', 'millrace partition describe orders-ledger'))
  await eventually('broker 4 has a replica', hasReplica, true)
  assert.deepEqual((await brokerUids()).slice(0, 3), before, 'scaling restarts no broker')
}

export async function removeBroker(): Promise<void> {
  const before = await brokerUids()
  const commands = guide('Add or remove a broker')
  // The finalizer keeps the pod's status after its end.
  const setFinalizers = (list: string) =>
    `kubectl patch pod millrace-3 --type=merge -p '{"metadata":{"finalizers":${list}}}'`
  await shell(`${setFinalizers('["example.com/test"]')}
    ${commands('broker decommission')}
    ${commands('helm upgrade')}`)
  const exitCode = `kubectl get pod millrace-3 -o 'jsonpath={..state.terminated.exitCode}'`
  await eventually('the exit code', () => shell(exitCode), '0')
  await shell(`${setFinalizers('null')}; ${commands('delete pvc')}`)
  await awaitBrokers()
  assert.deepEqual(await brokerUids(), before.slice(0, 3), 'scaling restarts no broker')
}

/** Waits for a backup that starts after this call. */
async function awaitBackup(name: string): Promise<void> {
  const count = async () => (await shell(`kubectl logs deploy/${name}-backup`)).split('created backup').length
  await shell(`kubectl rollout status deploy/${name}-backup`)
  const before = await count()
  await eventually('two more backups', async () => (await count()) >= before + 2, true)
}

/** Returns commands that delete a release and wait for its pods. Helm 4's `--wait` can fail while they terminate. */
function uninstall(release: string): string {
  return `helm uninstall ${release} --cascade foreground
    kubectl wait --for=delete statefulset,deployment -l app.kubernetes.io/instance=${release} --timeout=5m`
}

/** Replaces the release `millrace` with the release `restored`. */
export async function restore(): Promise<void> {
  await awaitBackup('millrace')
  await shell(withoutS3(guide('Back up the cluster')('backup verify')))
  writeValues('restore.yaml', documentedValues('restore.yaml'))
  await shell(`helm get values millrace -o yaml > values.yaml
    ${uninstall('millrace')}
    ${withoutS3(guide('Restore a backup').blocks[0]!)}`)
  assert.equal(await exec('restored-millrace-0', 'millrace consume orders --exit-at-end | wc -l'), '60')
  await awaitBackup('restored-millrace')
}

export async function deleteClusters(): Promise<void> {
  await shell(`${uninstall('restored')}; ${guide('Delete the cluster')('delete pvc')}`)
  assert.doesNotMatch(
    await shell('kubectl get pvc,secret -o name'),
    /\/(data-millrace|millrace-auth|millrace-tls)/,
  )
}

export async function installWithoutHelm(): Promise<void> {
  await shell(guide('Install without Helm')('kubectl apply'))
  await awaitBrokers()
  await exec('millrace-0', 'millrace queue set emails; echo one | millrace produce orders')
  await shell(`kubectl delete -k deploy --cascade=foreground; ${guide('Delete the cluster')('delete pvc')}`)
}

/** Installs a release with two processes in each pod, and replaces the volume of one pod. */
export async function replaceDisk(cluster: Cluster): Promise<void> {
  await shell(`${INSTALL('helm install')} --set config.processes=2`)
  await awaitBrokers()
  await exec('millrace-0', 'millrace topic create orders --partitions 6; seq 60 | millrace produce orders')
  const commands = guide('Replace a disk')
  await shell(['delete pvc', 'delete pod', 'replace 3'].map(commands).join('\n'))
  const log = () => shell('kubectl logs millrace-2').catch(String)
  await eventually('the second process waits', async () => /broker replace 1003/.test(await log()), true)
  const pods = await podsOf('broker')
  assert.deepEqual(await probe(pods[2]!), [true, false])
  await shell(['replace 1003', 'cluster health'].map(commands).join('\n'))
  await awaitBrokers()
  await cluster.withoutRestarts([pods[1]!], async () => {
    await cluster.signal(pods[1]!, 'SIGKILL')
    assert.equal(await exec('millrace-2', 'millrace consume orders --exit-at-end | wc -l'), '60')
  })
}
