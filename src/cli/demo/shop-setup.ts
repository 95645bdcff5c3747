/** Returns the CLI commands that create the demo's resources, in stages. A stage depends on earlier ones. */
export function shopSetupCommands(receiverUrl: string): readonly (readonly string[])[] {
  return [
    [
      'topic create orders payments --partitions 3',
      'topic create page-views --partitions 4 --config counter.enable=true',
      'topic create inventory --config cleanup.policy=compact',
      'topic create cart-reminders --delay',
      'topic create reports shipping-labels',
      'topic create dlq.shipping-labels --config errors.deadletterqueue.group.enable=true',
      'limit set api --limit 6 --window 1s',
      'limit set login --limit 5 --window 1m --algorithm sliding_window',
      'limit set search --limit 100 --window 1m --shadow',
      'counter configure sales --windows on',
      'queue set jobs',
      'queue set emails --retry-delay 2s --retention-jobs 200',
      'queue set thumbnails',
      'quota set producer_byte_rate=1000000 --name client-id=storefront',
      'user create alice',
      'user create checkout-service',
      'role create analyst',
    ],
    [
      'config set group label-printers share.auto.offset.reset=earliest share.redelivery.backoff.ms=1000 errors.deadletterqueue.topic.name=dlq.shipping-labels',
      'job enqueue thumbnails kettle.jpg --text',
      'counter configure page-views --windows on',
      `webhook set warehouse ${receiverUrl}/warehouse --topic orders --ordering key`,
      `webhook set crm-sync ${receiverUrl}/crm/v1 --topic orders --match region=eu --retry short`,
      "schedule set export-orders '@every 15s' --queue jobs --overlap buffer_all",
      "schedule set sync-exchange-rates '@every 20s' --queue jobs --overlap buffer_all --attempts 1",
      "schedule set daily-summary '0 7 * * MON-FRI' --zone Europe/Berlin --topic reports --value summary",
      'acl add User:checkout-service --allow write --topic orders --topic payments',
      'acl add Role:analyst --allow read --topic page-views --group analytics*',
      'role grant analyst alice',
      'apikey create --owner checkout-service --description storefront --expires 90d',
    ],
    [
      'schedule set build-report --after export-orders --queue jobs',
      'schedule set update-search-index --after export-orders --queue jobs',
    ],
    ['schedule set publish-report --after build-report --after update-search-index --topic reports'],
    ['schedule trigger export-orders', 'schedule trigger sync-exchange-rates'],
  ]
}
