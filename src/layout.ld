/* Gathers code that an idle node does not run. Linux maps a program's pages in large runs around each fault, so cold
 * code that lies between hot code becomes resident with it. The patterns are mangled names; one that matches
 * nothing does no harm. */
SECTIONS {
  .text.on_demand : {
    /* The verbs, without what parses the command line. */
    *(.text._ZN7quorate3cli*closure* .text._ZN7quorate3cli8document* .text._ZN7quorate3cli10automation*)
    *(.text._ZN7quorate5bench* .text._ZN7quorate5audit* .text._ZN7quorate4kube* .text._ZN7quorate7insight*)
    *(.text._ZN13granit_parser* .text._ZN13clap_complete* .text._ZN8plotters* .text._ZN11comfy_table*)
    /* HTTP and JSON. */
    *(.text._ZN7quorate3api4http* .text._ZN5hyper5proto2h1* .text._ZN13prost_reflect*)
    *(.text._ZN*serde_json* .text._ZN*serde_core*)
    /* Features that are configured or asked for. */
    *(.text._ZN7quorate7service7insight* .text._ZN7quorate6ledger7what_if*)
    *(.text._ZN7quorate7service9reconcile* .text._ZN7quorate7service9placement* .text._ZN7quorate7service5envoy*)
    *(.text._ZN*quorate..kube* .text._ZN*quorate..bench* .text._ZN*quorate..cli..*closure*)
    *(.text._ZN*object_store* .text._ZN9quick_xml* .text._ZN7reqwest* .text._ZN6lettre* .text._ZN6rustls*)
    *(.text._ZN12jsonwebtoken* .text._ZN13crypto_bigint* .text._ZN10primeorder*)
    *(.text._ZN14regex_automata* .text._ZN12regex_syntax*)
    /* One copy for each operation or type, of which few run. */
    *(.text._ZN7quorate6client7methods*)
    *(.text._ZN7quorate6client5retry*)
    *(.text._ZN7quorate3api4grpc*)
    *(.text._ZN7quorate7service7Service*)
    *(.text._ZN4core5slice4sort*)
  }
} INSERT AFTER .text;
