import { button, card, field, gone, sees } from "./support/browser.ts";
import { Console } from "./support/console.ts";
import { quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("label caps and a markup are shown and edited", { expected: /status of 401/ }, (page, node) =>
  Console.use(page, node, async (admin) => {
    await admin.run("quorate scope create llm && quorate quota set llm cost_usd 100 --cap 50/year");
    await page.goto(quotaPage("llm", "cost_usd"));
    await admin.change(
      "Edit policy",
      { "Label caps": "5/year,model=large\n\n2/year,session=*" },
      "$5.00/year,model=large",
    );
    await sees(card(page, "Label caps"), "For each value");
    await admin.run("quorate consume llm:cost_usd=1.5 --label model=large --label session=s1");
    await sees(card(page, "Label caps"), /model=large\s*\$1.50\s*\$3.50/, /Fullest: s1\s*\$1.50\s*\$0.50/);
    await admin.run("! quorate consume llm:cost_usd=1 --label session=s1");
    await sees(card(page, "Recent denials"), "over the label cap of $2.00");
    await admin.change("Edit policy", { Caps: "" });
    await sees(card(page, "Policy"), "Version 3", "$5.00/year,model=large");
    await admin.change("Edit policy", { "Label caps": "" });
    await gone(card(page, "Label caps"));

    await admin.go("Templates");
    await admin.change(
      "New template",
      {
        Name: "tier",
        "Add a resource": "cost_usd",
        Limit: "9",
        "Period and caps": true,
        "Label caps": "1/day,app=chat bot\n2/day,key=*",
      },
      "$1.00/day,app=chat bot and $2.00/day,key=*",
    );

    await admin.go("Cost");
    await admin.change("Set a markup", { Markup: "10%", "At and below scope": "llm" }, "reported cost: 10% in llm");
    await sees(card(page, "Prices"), /reported cost \+ 10%\s*llm/);
    await admin.change(button(card(page, "Prices"), "Change"), { Markup: "0%" }, "reported cost: 0% in llm");
    await sees(card(page, "Prices"), "reported cost + 0%");
  }),
);

scenario("an edit of one cap leaves the others to the tier", { expected: /status of 401/ }, (page, node) =>
  Console.use(page, node, async (admin) => {
    const putTier = (caps: string) =>
      admin.run(`echo '{name: tier, quotas: [{resource: cost_usd, policy: {limit: 900, caps: [${caps}]}}]}' |
        quorate template put -f -`);
    await putTier("20/day, 100/week");
    await admin.run("quorate scope create llm; quorate scope update llm --default-template tier");
    await admin.run("quorate scope create llm/ada");
    await page.goto(quotaPage("llm/ada", "cost_usd"));
    await button(page, "Edit policy").click();
    const dialog = page.getByRole("dialog");
    await sees(dialog, "becomes an exception");
    await field(dialog, "Caps").fill("40/day 100/week");
    await admin.confirm("$40.00/day");
    await putTier("60/day, 300/week");
    await sees(card(page, "Policy"), "$40.00/day", "$300.00/week");
  }),
);
