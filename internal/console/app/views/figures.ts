import { Chart, figure } from "../shared/chart.ts";
import { fill, h } from "../shared/dom.ts";
import { amount, percent, took } from "../shared/format.ts";
import { eachSecond, span } from "../shared/stats.ts";
import { scope } from "../shared/scope.ts";
import { missed, now, totalOf } from "../shared/stream.ts";

/** The large figures cover this many seconds. */
const recentSeconds = 5;

/** Rate, latency and errors of all requests. */
export function figures(): { element: HTMLElement; draw(): void } {
  const charts = {
    rate: new Chart([{ class: "main", area: true }]),
    latency: new Chart([{ class: "soft" }, { class: "main" }]),
    errors: new Chart([{ class: "fault", bars: true }]),
  };

  const rate = figure("Requests", charts.rate);
  const latency = figure("Latency", charts.latency);
  const errors = figure("Errors", charts.errors);

  const draw = () => {
    const second = now();
    const total = totalOf(scope());
    total.advance(second);

    charts.rate.draw([eachSecond(second, (s) => total.requests(s))], 10);
    charts.latency.draw(
      [eachSecond(second, (s) => total.high(s)), eachSecond(second, (s) => total.half(s))],
      1e6,
    );

    charts.errors.draw([eachSecond(second, (s) => total.failed(s))], 5);

    const count = total.requests(second, recentSeconds);
    fill(rate.value, amount(count / recentSeconds));
    fill(rate.more, "per second", missed > 0 && `, ${missed.toLocaleString("en")} not shown`);
    fill(latency.value, count ? took(total.quantile(0.5, second, recentSeconds)) : "–");
    fill(latency.more, count ? `95 %: ${took(total.quantile(0.95, second, recentSeconds))}` : "");
    fill(errors.value, percent(total.failed(second, recentSeconds), count));
    fill(errors.more, `4xx and 5xx, ${amount(total.failed(second, span - 1))} in 3 minutes`);
  };

  return { element: h("div", { class: "figures" }, rate.element, latency.element, errors.element), draw };
}
