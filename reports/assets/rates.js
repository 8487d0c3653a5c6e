"use strict";
// The charts of rates and latency quantiles over time, with a line per operation or per outcome.

const RATE_HEIGHT = 130;

// What both charts show: `rates[grouping.by]` holds the series.
const grouping = { by: "operation" };

function lineColour(series, number) {
  return grouping.by === "outcome" ? series.name : seriesColour(number);
}

function lineLegend(rates) {
  const legend = rates[grouping.by].map((series, number) => [lineColour(series, number), series.name]);
  if (grouping.by === "operation" && rates.left_out) legend.push(["soft", `and ${rates.left_out} less frequent`, "+"]);
  return legend;
}

function drawLine(pen, rates, values, y, missing) {
  const { context } = pen;
  let open = false;
  context.beginPath();
  values.forEach((value, place) => {
    if (value === missing) { open = false; return; }
    const x = pen.x((place + 0.5) * rates.width_us);
    // The lines reach both ends of the run, because a failure often opens there.
    if (place === 0) { context.moveTo(pen.x(0), y(value)); open = true; }
    if (open) context.lineTo(x, y(value));
    else context.moveTo(x, y(value));
    if (place + 1 === values.length) context.lineTo(pen.x(values.length * rates.width_us), y(value));
    else if (!open && values[place + 1] === missing) context.lineTo(x + 2, y(value));
    open = true;
  });
  context.stroke();
}

function drawLines(pen, rates, bands, names, y, marks) {
  drawWash(pen, bands);
  drawGrid(pen);
  const { context, colour } = pen;
  context.fillStyle = colour.grid;
  for (const mark of marks) context.fillRect(GUTTER, Math.round(mark.y), pen.width, 1);
  context.save();
  context.beginPath();
  context.rect(GUTTER, 0, pen.width, pen.height);
  context.clip();
  context.lineWidth = 1.6;
  rates[grouping.by].forEach((series, number) => {
    context.strokeStyle = colour[lineColour(series, number)];
    names.forEach((name, dashed) => {
      context.setLineDash(dashed ? [4, 3] : []);
      drawLine(pen, rates, series[name], y, name === "rate" ? null : -1);
    });
  });
  context.restore();
  drawLabels(pen, marks);
}

function windowWords(rates, x, pen, words) {
  const place = Math.floor(pen.us(x) / rates.width_us);
  if (x < GUTTER || place < 0) return null;
  const lines = rates[grouping.by].map((series) => words(series, place)).filter(Boolean);
  return lines.length ? [`${seconds(place * rates.width_us)} to ${seconds((place + 1) * rates.width_us)}`, ...lines] : null;
}

function ratePanel(rates, bands) {
  const highest = () => Math.max(1e-3, ...rates[grouping.by].flatMap((series) => series.rate));
  return {
    height: RATE_HEIGHT,
    draw(pen) {
      const top = highest();
      const y = (rate) => RATE_HEIGHT - 10 - (rate / top) * (RATE_HEIGHT - 22);
      const text = (rate) => `${Number(rate.toPrecision(3)).toLocaleString("en")} /s`;
      drawLines(pen, rates, bands, ["rate"], y, [{ y: y(0), text: "0" }, { y: y(top), text: text(top) }]);
    },
    find: (x, y, pen) => windowWords(rates, x, pen, ({ name, rate }, place) =>
      rate[place] > 0 && `${name}: ${Number(rate[place].toPrecision(3)).toLocaleString("en")} per second`),
  };
}

function quantilePanel(rates, bands) {
  const all = [...rates.operation, ...rates.outcome].flatMap((series) => [...series.median_us, ...series.p99_us]).filter((us) => us > 0);
  const floor = all.length ? Math.floor(Math.log10(Math.min(...all))) : 0;
  const ceiling = Math.max(floor + 1, all.length ? Math.ceil(Math.log10(Math.max(...all))) : 1);
  const y = (us) => RATE_HEIGHT - 10 - ((Math.log10(Math.max(10 ** floor, us)) - floor) / (ceiling - floor)) * (RATE_HEIGHT - 20);
  const marks = [];
  for (let power = floor; power <= ceiling; power++) marks.push({ y: y(10 ** power), text: decade(power) });
  return {
    height: RATE_HEIGHT,
    draw: (pen) => drawLines(pen, rates, bands, ["median_us", "p99_us"], y, marks),
    find: (x, pointer, pen) => windowWords(rates, x, pen, (series, place) =>
      series.median_us[place] >= 0 && `${series.name}: median ${duration(series.median_us[place])}, 99 % below ${duration(series.p99_us[place])}`),
  };
}

// Add both charts, with a button that changes between operations and outcomes.
function addRatePanels(stage, view, rates, bands) {
  const titles = [["Rate of completions", ratePanel], ["Latency: median, and 99 % (dashed)", quantilePanel]];
  const panels = titles.map(([title, make]) => addPanel(stage, view, title, lineLegend(rates), make(rates, bands)));
  const button = document.createElement("button");
  const name = () => { button.textContent = grouping.by === "operation" ? "Colour by outcome" : "Colour by operation"; };
  name();
  button.id = "grouping";
  button.addEventListener("click", () => {
    grouping.by = grouping.by === "operation" ? "outcome" : "operation";
    name();
    for (const { canvas } of panels) fillLegend(canvas.parentElement.querySelector(".legend"), lineLegend(rates));
    view.changed();
  });
  panels[0].canvas.parentElement.querySelector("header").append(button);
  return panels;
}
